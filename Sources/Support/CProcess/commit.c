#include "process.h"

// Package.swift defines FLOTILLA_COMMIT.
const char *buildCommit(void) { return FLOTILLA_COMMIT; }
