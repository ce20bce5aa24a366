#pragma once

#include <openssl/crypto.h>

// Ignores openssl.cnf, so that all hosts offer the same algorithms. Skips the cleanup at exit, because other threads may
// still be using the library.
static inline bool initialize(void) {
    return OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG | OPENSSL_INIT_NO_ATEXIT, NULL) == 1;
}
