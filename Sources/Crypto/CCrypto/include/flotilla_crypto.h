// The system's libcrypto behind plain C types. OpenSSL's headers stay out of Swift, where their declarations would
// collide with those of NIOSSL's BoringSSL. All functions are thread-safe.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// Hashes. Each returns false if libcrypto fails.

bool flotilla_sha1(const void *data, size_t size, uint8_t out[20]);
bool flotilla_sha256(const void *data, size_t size, uint8_t out[32]);
bool flotilla_hmac_sha256(const void *key, size_t key_size, const void *data, size_t size, uint8_t out[32]);
bool flotilla_pbkdf2_sha512(const void *password, size_t password_size, const void *salt, size_t salt_size,
                            uint32_t rounds, uint8_t *out, size_t out_size);
bool flotilla_constant_time_equal(const void *left, const void *right, size_t size);

// Chain verification. A list of certificates is their concatenated DER encodings.

typedef struct flotilla_trust flotilla_trust;

typedef enum __attribute__((enum_extensibility(closed))) {
    flotilla_chain_valid,
    flotilla_chain_unknown_issuer,
    flotilla_chain_wrong_usage,
    flotilla_chain_invalid,
} flotilla_chain_status;

typedef struct {
    flotilla_chain_status status;
    // A static string, unless the chain is valid.
    const char *reason;
    // The position of the invalid certificate; the leaf is 0.
    int depth;
} flotilla_chain_result;

// A chain must end at one of `anchors` and may use `intermediates`. Returns NULL if a certificate is malformed.
flotilla_trust *flotilla_trust_create(const uint8_t *anchors, size_t anchors_size, const uint8_t *intermediates,
                                      size_t intermediates_size);
void flotilla_trust_destroy(flotilla_trust *trust);
// `chain` starts with the leaf. The caller checks the host name.
flotilla_chain_result flotilla_trust_verify(const flotilla_trust *trust, const uint8_t *chain, size_t size,
                                            bool is_server);

// Certificate issuance. Certificates and keys are PEM text, and the caller frees returned strings.

bool flotilla_key_matches(const char *certificate, const char *key);
// A P-256 key in PKCS #8, or NULL.
char *flotilla_key_create(void);
// `extensions` has one NAME=VALUE per line, as in x509v3_config(5). Times are Unix seconds. With a NULL `issuer` the
// certificate is self-signed. Returns NULL on failure, with a static string in `reason`.
char *flotilla_certificate_issue(const char *common_name, const char *key, int64_t not_before, int64_t not_after,
                                 const char *extensions, const char *issuer, const char *issuer_key,
                                 const char **reason);
