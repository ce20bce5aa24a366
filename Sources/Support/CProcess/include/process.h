#ifndef FLOTILLA_PROCESS_H
#define FLOTILLA_PROCESS_H

/// How jemalloc shares memory out, in the form of its manual ("TUNING"). It reads this before `main`.
extern const char *malloc_conf;

/// To be called first in `main`: until then a variable of the environment is missing, in favour of one that Swift looks for.
void processBegins(void);

/// The abbreviated commit that this executable was built from, or an empty string if unknown.
const char *buildCommit(void);

#endif
