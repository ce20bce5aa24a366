/* Counts allocations for `flotilla bench engines`: loaded in front of whatever the program has its memory from, by
 * scripts/bench engines. The program asks for the count by name and shows a column of its own when it finds it. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>
#include <stdlib.h>

static uint64_t count;

uint64_t flotilla_allocation_count(void) { return __atomic_load_n(&count, __ATOMIC_RELAXED); }

/* Counts, and gives the function of that name that this one hides. */
static void *hidden(void **known, const char *name) {
    __atomic_fetch_add(&count, 1, __ATOMIC_RELAXED);
    void *found = __atomic_load_n(known, __ATOMIC_RELAXED);
    if (found == NULL) {
        found = dlsym(RTLD_NEXT, name);
        __atomic_store_n(known, found, __ATOMIC_RELAXED);
    }
    return found;
}

void *malloc(size_t bytes) {
    static void *known;
    return ((void *(*)(size_t))hidden(&known, "malloc"))(bytes);
}

void *calloc(size_t number, size_t bytes) {
    static void *known;
    return ((void *(*)(size_t, size_t))hidden(&known, "calloc"))(number, bytes);
}

void *realloc(void *old, size_t bytes) {
    static void *known;
    return ((void *(*)(void *, size_t))hidden(&known, "realloc"))(old, bytes);
}

void *aligned_alloc(size_t alignment, size_t bytes) {
    static void *known;
    return ((void *(*)(size_t, size_t))hidden(&known, "aligned_alloc"))(alignment, bytes);
}

int posix_memalign(void **place, size_t alignment, size_t bytes) {
    static void *known;
    return ((int (*)(void **, size_t, size_t))hidden(&known, "posix_memalign"))(place, alignment, bytes);
}
