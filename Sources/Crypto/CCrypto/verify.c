#include "flotilla_crypto.h"
#include "initialize.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdlib.h>

struct flotilla_trust {
    X509_STORE *anchors;
    STACK_OF(X509) *intermediates;
};

static STACK_OF(X509) *parse_list(const uint8_t *bytes, size_t size) {
    STACK_OF(X509) *list = sk_X509_new_null();
    for (const uint8_t *end = bytes + size; list && bytes < end;) {
        X509 *certificate = d2i_X509(NULL, &bytes, end - bytes);
        if (!certificate || sk_X509_push(list, certificate) <= 0) {
            X509_free(certificate);
            sk_X509_pop_free(list, X509_free);
            return NULL;
        }
    }
    return list;
}

flotilla_trust *flotilla_trust_create(const uint8_t *anchors, size_t anchors_size, const uint8_t *intermediates,
                                      size_t intermediates_size) {
    flotilla_trust *trust = initialize() ? malloc(sizeof *trust) : NULL;
    if (!trust) return NULL;
    *trust = (flotilla_trust){X509_STORE_new(), parse_list(intermediates, intermediates_size)};
    STACK_OF(X509) *list = parse_list(anchors, anchors_size);
    bool ok = list && trust->anchors && trust->intermediates;
    for (int i = 0; ok && i < sk_X509_num(list); i++) ok = X509_STORE_add_cert(trust->anchors, sk_X509_value(list, i));
    sk_X509_pop_free(list, X509_free);
    ERR_clear_error();
    if (ok) return trust;
    flotilla_trust_destroy(trust);
    return NULL;
}

void flotilla_trust_destroy(flotilla_trust *trust) {
    X509_STORE_free(trust->anchors);
    sk_X509_pop_free(trust->intermediates, X509_free);
    free(trust);
}

static flotilla_chain_result failure(int error, int depth) {
    flotilla_chain_result result = {flotilla_chain_invalid, X509_verify_cert_error_string(error), depth};
    switch (error) {
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
        result.status = flotilla_chain_unknown_issuer;
        break;
    case X509_V_ERR_INVALID_PURPOSE:
        result.status = flotilla_chain_wrong_usage;
        break;
    case X509_V_ERR_PERMITTED_VIOLATION:
    case X509_V_ERR_EXCLUDED_VIOLATION:
        result.reason = "a name violates its CA's name constraints";
        break;
    }
    return result;
}

// Refuses MD5 and curves below P-224, but accepts SHA-1, as BoringSSL does. No OpenSSL security level matches that.
static flotilla_chain_result check_strength(STACK_OF(X509) *chain) {
    // The last certificate is the anchor, whose signature is irrelevant.
    for (int depth = 0; depth < sk_X509_num(chain) - 1; depth++) {
        int digest = NID_undef;
        if (!X509_get_signature_info(sk_X509_value(chain, depth), &digest, NULL, NULL, NULL) || digest == NID_md5) {
            return failure(X509_V_ERR_CA_MD_TOO_WEAK, depth);
        }
        const EVP_PKEY *signer = X509_get0_pubkey(sk_X509_value(chain, depth + 1));
        if (EVP_PKEY_is_a(signer, "EC") && EVP_PKEY_get_bits(signer) < 224) {
            return failure(X509_V_ERR_CA_KEY_TOO_SMALL, depth + 1);
        }
    }
    return (flotilla_chain_result){flotilla_chain_valid, NULL, 0};
}

// BoringSSL does not restrict a trusted root by its own extensions, or a listed intermediate by its usages. Clusters of
// release 0.2.0 may depend on that. Signatures, validity periods and name constraints are never waived.
static int waive_for_listed_ca(int ok, X509_STORE_CTX *context) {
    if (ok) return 1;
    STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(context);
    int depth = X509_STORE_CTX_get_error_depth(context), error = X509_STORE_CTX_get_error(context);
    int top = sk_X509_num(chain) - 1;
    bool has_trusted_root =
        top >= X509_STORE_CTX_get_num_untrusted(context) && X509_self_signed(sk_X509_value(chain, top), 0) == 1;
    if (depth <= 0 || !has_trusted_root) return 0;
    if (depth == top) {
        // A certificate that states CA:false signs nothing.
        uint32_t flags = X509_get_extension_flags(sk_X509_value(chain, top));
        if ((flags & EXFLAG_BCONS) && !(flags & EXFLAG_CA)) return 0;
        return error == X509_V_ERR_INVALID_CA || error == X509_V_ERR_INVALID_PURPOSE ||
               error == X509_V_ERR_PATH_LENGTH_EXCEEDED || error == X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION;
    }
    STACK_OF(X509) *listed = X509_STORE_CTX_get_app_data(context);
    for (int i = 0; error == X509_V_ERR_INVALID_PURPOSE && i < sk_X509_num(listed); i++) {
        if (X509_cmp(sk_X509_value(listed, i), sk_X509_value(chain, depth)) == 0) return 1;
    }
    return 0;
}

flotilla_chain_result flotilla_trust_verify(const flotilla_trust *trust, const uint8_t *chain, size_t size,
                                            bool is_server) {
    flotilla_chain_result result = {flotilla_chain_invalid, "the chain is malformed", 0};
    STACK_OF(X509) *presented = parse_list(chain, size);
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    X509 *leaf = sk_X509_value(presented, 0);
    if (context && leaf &&
        X509_add_certs(presented, trust->intermediates, X509_ADD_FLAG_UP_REF | X509_ADD_FLAG_PREPEND) &&
        X509_STORE_CTX_init(context, trust->anchors, leaf, presented) &&
        X509_STORE_CTX_set_default(context, is_server ? "ssl_server" : "ssl_client")) {
        X509_STORE_CTX_set_app_data(context, trust->intermediates);
        X509_STORE_CTX_set_verify_cb(context, waive_for_listed_ca);
        X509_STORE_CTX_set_flags(context, X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_POLICY_CHECK);
        X509_VERIFY_PARAM *parameters = X509_STORE_CTX_get0_param(context);
        // Without an initial policy, every chain that requires an explicit one would fail.
        X509_VERIFY_PARAM_add0_policy(parameters, OBJ_nid2obj(NID_any_policy));
        // A client's common name is a user such as ann.lee, to which DNS name constraints do not apply.
        if (!is_server) X509_VERIFY_PARAM_set_hostflags(parameters, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
        result = X509_verify_cert(context) == 1
                     ? check_strength(X509_STORE_CTX_get0_chain(context))
                     : failure(X509_STORE_CTX_get_error(context), X509_STORE_CTX_get_error_depth(context));
    }
    X509_STORE_CTX_free(context);
    sk_X509_pop_free(presented, X509_free);
    ERR_clear_error();
    return result;
}
