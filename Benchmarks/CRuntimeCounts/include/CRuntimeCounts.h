/// From here on, what is asked of Swift's runtime is counted in `$FLOTILLA_COUNTS/PID`, if that variable is set.
void beginCounting(void);
