#include "flotilla_crypto.h"
#include "initialize.h"

#include <limits.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

bool flotilla_sha1(const void *data, size_t size, uint8_t out[20]) {
    return initialize() && EVP_Digest(data, size, out, NULL, EVP_sha1(), NULL) == 1;
}

bool flotilla_sha256(const void *data, size_t size, uint8_t out[32]) {
    return initialize() && EVP_Digest(data, size, out, NULL, EVP_sha256(), NULL) == 1;
}

bool flotilla_hmac_sha256(const void *key, size_t key_size, const void *data, size_t size, uint8_t out[32]) {
    return initialize() && key_size <= INT_MAX && HMAC(EVP_sha256(), key, (int)key_size, data, size, out, NULL);
}

bool flotilla_pbkdf2_sha512(const void *password, size_t password_size, const void *salt, size_t salt_size,
                            uint32_t rounds, uint8_t *out, size_t out_size) {
    if (password_size > INT_MAX || salt_size > INT_MAX || rounds > INT_MAX || out_size > INT_MAX) return false;
    return initialize() && PKCS5_PBKDF2_HMAC(password, (int)password_size, salt, (int)salt_size, (int)rounds,
                                             EVP_sha512(), (int)out_size, out) == 1;
}

bool flotilla_constant_time_equal(const void *left, const void *right, size_t size) {
    return CRYPTO_memcmp(left, right, size) == 0;
}
