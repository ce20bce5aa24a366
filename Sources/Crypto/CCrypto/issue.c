#include "flotilla_crypto.h"
#include "initialize.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>

// The largest positive number that fits RFC 5280's 20 bytes.
enum { serial_bits = 159 };

static X509 *read_certificate(const char *text) {
    BIO *input = BIO_new_mem_buf(text, -1);
    X509 *certificate = input ? PEM_read_bio_X509(input, NULL, NULL, NULL) : NULL;
    BIO_free(input);
    return certificate;
}

static EVP_PKEY *read_key(const char *text) {
    BIO *input = BIO_new_mem_buf(text, -1);
    // The empty passphrase prevents a prompt.
    EVP_PKEY *key = input ? PEM_read_bio_PrivateKey(input, NULL, NULL, "") : NULL;
    BIO_free(input);
    return key;
}

static char *copy_text(BIO *output) {
    char *text = NULL;
    long size = BIO_get_mem_data(output, &text);
    return strndup(text, (size_t)size);
}

bool flotilla_key_matches(const char *certificate, const char *key) {
    if (!initialize()) return false;
    X509 *parsed_certificate = read_certificate(certificate);
    EVP_PKEY *parsed_key = read_key(key);
    bool matches = parsed_certificate && parsed_key && X509_check_private_key(parsed_certificate, parsed_key) == 1;
    X509_free(parsed_certificate);
    EVP_PKEY_free(parsed_key);
    ERR_clear_error();
    return matches;
}

char *flotilla_key_create(void) {
    if (!initialize()) return NULL;
    EVP_PKEY *key = EVP_EC_gen("P-256");
    BIO *output = BIO_new(BIO_s_mem());
    bool ok = key && output && PEM_write_bio_PrivateKey(output, key, NULL, NULL, 0, NULL, NULL);
    char *text = ok ? copy_text(output) : NULL;
    BIO_free(output);
    EVP_PKEY_free(key);
    return text;
}

static bool set_serial(X509 *certificate) {
    BIGNUM *serial = BN_new();
    bool ok = serial && BN_rand(serial, serial_bits, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) &&
              BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate));
    BN_free(serial);
    return ok;
}

static bool add_extension(X509 *certificate, X509 *issuer, const char *name, const char *value) {
    X509V3_CTX context = {0};
    X509V3_set_ctx(&context, issuer, certificate, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_nconf(NULL, &context, name, value);
    bool ok = extension && X509_add_ext(certificate, extension, -1);
    X509_EXTENSION_free(extension);
    return ok;
}

static bool add_extensions(X509 *certificate, X509 *issuer, const char *extensions) {
    char *lines = strdup(extensions);
    bool ok = lines && add_extension(certificate, issuer, "subjectKeyIdentifier", "hash");
    if (ok && issuer != certificate && X509_get0_subject_key_id(issuer)) {
        ok = add_extension(certificate, issuer, "authorityKeyIdentifier", "keyid");
    }
    for (char *rest = lines; ok && rest;) {
        char *value = strsep(&rest, "\n");
        char *name = strsep(&value, "=");
        ok = value && add_extension(certificate, issuer, name, value);
    }
    free(lines);
    return ok;
}

// Matches the strength of an elliptic curve. NULL selects the key type's default, which Ed25519 requires.
static const EVP_MD *digest_for(const EVP_PKEY *key) {
    if (!EVP_PKEY_is_a(key, "EC")) return NULL;
    int bits = EVP_PKEY_get_bits(key);
    return bits > 384 ? EVP_sha512() : bits > 256 ? EVP_sha384() : EVP_sha256();
}

char *flotilla_certificate_issue(const char *common_name, const char *key, int64_t not_before, int64_t not_after,
                                 const char *extensions, const char *issuer, const char *issuer_key,
                                 const char **reason) {
    if (!initialize()) return NULL;
    X509 *certificate = X509_new();
    X509 *signer = issuer ? read_certificate(issuer) : certificate;
    EVP_PKEY *subject_key = read_key(key);
    EVP_PKEY *signer_key = read_key(issuer ? issuer_key : key);
    BIO *output = BIO_new(BIO_s_mem());
    bool ok = certificate && signer && subject_key && signer_key && output &&
              X509_set_version(certificate, X509_VERSION_3) && set_serial(certificate) &&
              X509_NAME_add_entry_by_NID(X509_get_subject_name(certificate), NID_commonName, MBSTRING_UTF8,
                                         (const unsigned char *)common_name, -1, -1, 0) &&
              X509_set_issuer_name(certificate, X509_get_subject_name(signer)) &&
              ASN1_TIME_set(X509_getm_notBefore(certificate), not_before) &&
              ASN1_TIME_set(X509_getm_notAfter(certificate), not_after) && X509_set_pubkey(certificate, subject_key) &&
              add_extensions(certificate, signer, extensions) &&
              X509_sign(certificate, signer_key, digest_for(signer_key)) > 0 && PEM_write_bio_X509(output, certificate);
    char *text = ok ? copy_text(output) : NULL;
    if (!text) *reason = ERR_reason_error_string(ERR_peek_last_error());
    BIO_free(output);
    EVP_PKEY_free(signer_key);
    EVP_PKEY_free(subject_key);
    if (issuer) X509_free(signer);
    X509_free(certificate);
    ERR_clear_error();
    return text;
}
