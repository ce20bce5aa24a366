#include "process.h"

// Linked for its own sake: a program that names it takes its memory from jemalloc instead of the C library
// (decision 0040).
//
// Two arenas instead of four for each processor: threads here pass on what they have made, and what each arena keeps for
// itself adds up.
const char *malloc_conf = "narenas:2,tcache_max:4096";
