// Counts allocations, run-time type lookups and RocksDB reads by caller. The linker puts these functions before the real ones
// (`--wrap`), and Tests/Acceptance/runtime_counts.py reads the table while the program runs.
#define _GNU_SOURCE
#include "CRuntimeCounts.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum Kind { allocation = 1, lookup = 2, engineRead = 3 };
enum { callersMax = 13, rowsMax = 1 << 16 };

typedef struct {
    // Of the kind and the callers; 0: the row is free.
    uint64_t hash;
    uint64_t kind;
    uint64_t count;
    // Return addresses, the innermost first, as offsets in the program; 0 behind the last one.
    uint64_t callers[callersMax];
} Row;

static Row *rows;
extern const char __executable_start;

void beginCounting(void) {
    const char *directory = getenv("FLOTILLA_COUNTS");
    if (directory == NULL) return;
    char path[4096];
    snprintf(path, sizeof path, "%s/%d", directory, getpid());
    int file = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    void *table = MAP_FAILED;
    if (file >= 0 && ftruncate(file, rowsMax * sizeof(Row)) == 0) {
        table = mmap(NULL, rowsMax * sizeof(Row), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    }
    if (table == MAP_FAILED) {
        perror(path);
        exit(74);
    }
    close(file);
    __atomic_store_n(&rows, table, __ATOMIC_RELEASE);
}

static uintptr_t endOfStack(void) {
    static __thread uintptr_t end;
    pthread_attr_t attributes;
    if (end == 0 && pthread_getattr_np(pthread_self(), &attributes) == 0) {
        void *start;
        size_t bytes;
        if (pthread_attr_getstack(&attributes, &start, &bytes) == 0) end = (uintptr_t)start + bytes;
        pthread_attr_destroy(&attributes);
    }
    return end;
}

static void count(enum Kind kind, const uintptr_t *frame) {
    Row *table = __atomic_load_n(&rows, __ATOMIC_ACQUIRE);
    if (table == NULL) return;
    uint64_t callers[callersMax] = {0}, hash = kind;
    for (int depth = 0; depth < callersMax; depth++) {
        callers[depth] = frame[1] - (uintptr_t)&__executable_start;
        hash = (hash ^ callers[depth]) * 0x9e3779b97f4a7c15;
        // Swift chains its frames; code that doesn't may leave anything in their place.
        uintptr_t next = frame[0];
        if (next <= (uintptr_t)frame || next >= endOfStack() - 2 * sizeof next || next % sizeof next != 0) break;
        frame = (const uintptr_t *)next;
    }
    hash |= 1;
    for (uint64_t tries = 0; tries < rowsMax; tries++) {
        Row *row = &table[((hash >> 32) + tries) % rowsMax];
        uint64_t found = 0;
        if (__atomic_compare_exchange_n(&row->hash, &found, hash, 0, __ATOMIC_RELAXED, __ATOMIC_RELAXED)) {
            row->kind = kind;
            memcpy(row->callers, callers, sizeof callers);
        } else if (found != hash) {
            continue;
        }
        __atomic_fetch_add(&row->count, 1, __ATOMIC_RELEASE);
        return;
    }
    // A count that is too low would pass every check.
    abort();
}

// None of them takes more than six words or gives more than two, and all of those are in registers.
typedef struct {
    uintptr_t first, second;
} Words;

#define COUNTED(name, kind)                                                                             \
    Words __real_##name(uintptr_t, uintptr_t, uintptr_t, uintptr_t, uintptr_t, uintptr_t);              \
    Words __wrap_##name(uintptr_t a, uintptr_t b, uintptr_t c, uintptr_t d, uintptr_t e, uintptr_t f) { \
        count(kind, __builtin_frame_address(0));                                                        \
        return __real_##name(a, b, c, d, e, f);                                                         \
    }

// Package.swift has the same names.
COUNTED(swift_allocObject, allocation)
COUNTED(swift_getGenericMetadata, lookup)
COUNTED(swift_getCanonicalPrespecializedGenericMetadata, lookup)
COUNTED(swift_getTupleTypeMetadata2, lookup)
COUNTED(swift_getTupleTypeMetadata3, lookup)
COUNTED(swift_getWitnessTable, lookup)
COUNTED(swift_dynamicCast, lookup)

// Weak, because a build without the RocksDB trait does not link the library.
#pragma weak __real_rocksdb_get_pinned_cf
#pragma weak __real_rocksdb_iter_seek_to_first
#pragma weak __real_rocksdb_iter_seek_to_last
#pragma weak __real_rocksdb_batched_multi_get_cf
COUNTED(rocksdb_get_pinned_cf, engineRead)
COUNTED(rocksdb_iter_seek_to_first, engineRead)
COUNTED(rocksdb_iter_seek_to_last, engineRead)

void __real_rocksdb_batched_multi_get_cf(void *, void *, void *, size_t, void *, void *, void *, void *, bool);
void __wrap_rocksdb_batched_multi_get_cf(void *database, void *options, void *family, size_t keyCount, void *keys,
                                         void *sizes, void *values, void *errors, bool isSorted) {
    for (size_t key = 0; key < keyCount; key++) count(engineRead, __builtin_frame_address(0));
    __real_rocksdb_batched_multi_get_cf(database, options, family, keyCount, keys, sizes, values, errors, isSorted);
}
