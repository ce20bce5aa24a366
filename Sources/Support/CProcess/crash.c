#include "process.h"

#include <limits.h>
#include <string.h>
#include <unistd.h>

extern char **environ;

// A variable that steps aside until `main`, and where it belongs.
static char **place;
static char *variable;

// What a program has within itself of Swift prints no stack when it crashes, unless a variable says so and `swift-backtrace` is
// beside it, where scripts/build puts it. Swift reads the variable before `main`, and this runs before that. Whoever has set it has
// decided.
//
// Swift also finds the program's arguments by where the environment is. So that must stay where it is, and has no room for one
// more: another one, which Swift doesn't read, makes room.
__attribute__((constructor(101))) static void wantCrashReports(void) {
    static const char name[] = "/swift-backtrace";
    static char wanted[PATH_MAX + 128] = "SWIFT_BACKTRACE=enable=yes";
    char path[PATH_MAX + sizeof name];
    ssize_t length = readlink("/proc/self/exe", path, PATH_MAX - 1);
    if (length <= 0) return;
    path[length] = 0;
    char *end = strrchr(path, '/');
    if (end == NULL) return;
    memcpy(end, name, sizeof name);
    if (access(path, X_OK) != 0) return;
    // Swift searches beside argv[0], which misses the file behind a symbolic link or PATH. Commas separate its settings.
    if (strchr(path, ',') == NULL) strcat(strcat(wanted, ",swift-backtrace="), path);
    char **other = NULL;
    for (char **each = environ; *each != NULL; each++) {
        if (strncmp(*each, "SWIFT_BACKTRACE=", 16) == 0) return;
        if (strncmp(*each, "SWIFT_", 6) != 0) other = each;
    }
    if (other == NULL) return;
    place = other;
    variable = *other;
    *other = wanted;
}

void processBegins(void) {
    if (place != NULL) *place = variable;
    place = NULL;
}
