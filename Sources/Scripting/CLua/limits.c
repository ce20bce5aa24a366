// Enforces a script's limits by jumping out of the interpreter and discarding its state.
//
// A Lua error would not do: a script can catch it, and pattern matching can run for hours without an instruction hook.
// The jump may leave the state inconsistent, so the allocator tracks its blocks and frees them without Lua's help.
#define _GNU_SOURCE
#include "flotilla_lua.h"
#include "codecs.h"

#include <lua5.1/lua-bitop.h>
#include <lua5.1/lua-cjson.h>
#include <lua5.1/lualib.h>
#include <setjmp.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

// Older versions of glibc lack the name that sigevent(7) documents.
#ifndef sigev_notify_thread_id
#define sigev_notify_thread_id _sigev_un._tid
#endif

enum { HOOK_INSTRUCTIONS = 1000, TICK_MILLISECONDS = 50 };

typedef struct block {
    struct block *previous, *next;
} block;

struct flotilla_lua {
    lua_State *state;
    void *context;
    flotilla_lua_limits limits;
    block blocks;
    size_t bytes;
    long instructions;
    timer_t timer;
    sigjmp_buf exit;
    volatile sig_atomic_t ticks;
    /// A jump is allowed only while this is 0.
    volatile sig_atomic_t protections;
    /// The status with which the script must end, or 0.
    volatile sig_atomic_t violation;
    /// The text that cjson is decoding, or NULL.
    char *volatile json;
};

static _Thread_local flotilla_lua *volatile running;

static flotilla_lua *owner(lua_State *state) {
    void *lua;
    lua_getallocf(state, &lua);
    return lua;
}

/// Jumping out of the decoder would leak its buffer, which only a syntax error frees. Without commas, it finds one after
/// the current value. The damaged string is discarded with the state.
static void stop_decoder(flotilla_lua *lua) {
    char *text = lua->json;
    lua->json = NULL;
    for (; text && *text; text++) {
        if (*text == ',') *text = ';';
    }
}

static void violate(flotilla_lua *lua, flotilla_lua_status status) {
    if (!lua->violation) lua->violation = status;
    stop_decoder(lua);
    if (lua->protections == 0) siglongjmp(lua->exit, 1);
}

static void protect(flotilla_lua *lua) {
    lua->protections++;
    atomic_signal_fence(memory_order_seq_cst);
}

static void unprotect(flotilla_lua *lua) {
    atomic_signal_fence(memory_order_seq_cst);
    if (--lua->protections == 0 && lua->violation) siglongjmp(lua->exit, 1);
}

static void *allocate(void *context, void *pointer, size_t old_size, size_t size) {
    flotilla_lua *lua = context;
    if (size > old_size && (size > lua->limits.bytes || lua->bytes - old_size + size > lua->limits.bytes)) {
        violate(lua, FLOTILLA_LUA_MEMORY_LIMIT);
    }
    protect(lua);
    block *old = pointer ? (block *)pointer - 1 : NULL, *new = NULL;
    if (old) {
        old->previous->next = old->next;
        old->next->previous = old->previous;
        lua->bytes -= old_size + sizeof(block);
    }
    if (size == 0) {
        free(old);
    } else {
        new = realloc(old, size + sizeof(block));
        if (!new) abort();
        *new = (block){&lua->blocks, lua->blocks.next};
        new->next->previous = lua->blocks.next = new;
        lua->bytes += size + sizeof(block);
    }
    unprotect(lua);
    return new ? new + 1 : NULL;
}

static void count_instructions(lua_State *state, lua_Debug *event) {
    flotilla_lua *lua = owner(state);
    lua->instructions += HOOK_INSTRUCTIONS;
    if (lua->instructions > lua->limits.instructions) violate(lua, FLOTILLA_LUA_INSTRUCTION_LIMIT);
}

static void count_time(int signal) {
    flotilla_lua *lua = running;
    if (lua && ++lua->ticks * TICK_MILLISECONDS > lua->limits.cpu_milliseconds) violate(lua, FLOTILLA_LUA_TIME_LIMIT);
}

/// The timer follows the thread's CPU time, so it is silent while the thread is idle.
static int start_timer(flotilla_lua *lua) {
    struct sigaction action = {.sa_handler = count_time, .sa_flags = SA_RESTART | SA_NODEFER};
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGVTALRM};
    struct timespec tick = {0, TICK_MILLISECONDS * 1000000L};
    sigset_t signals;
    event.sigev_notify_thread_id = gettid();
    sigemptyset(&signals);
    sigaddset(&signals, SIGVTALRM);
    pthread_sigmask(SIG_UNBLOCK, &signals, NULL);
    return sigaction(SIGVTALRM, &action, NULL) || timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &lua->timer) ||
           timer_settime(lua->timer, 0, &(struct itimerspec){tick, tick}, NULL);
}

static int call_protected(lua_State *state) {
    flotilla_lua *lua = owner(state);
    lua_pushvalue(state, lua_upvalueindex(1));
    lua_insert(state, 1);
    protect(lua);
    int failed = lua_pcall(state, lua_gettop(state) - 1, LUA_MULTRET, 0);
    unprotect(lua);
    return failed ? lua_error(state) : lua_gettop(state);
}

static int call_decoder(lua_State *state) {
    flotilla_lua *lua = owner(state);
    // The argument stays on this stack, so the collector cannot free it.
    char *text = (char *)luaL_checkstring(state, 1);
    lua_pushvalue(state, lua_upvalueindex(1));
    lua_pushvalue(state, 1);
    lua->json = text;
    protect(lua);
    int failed = lua_pcall(state, 1, 1, 0);
    lua->json = NULL;
    unprotect(lua);
    return failed ? lua_error(state) : 1;
}

static int limited_decoder(lua_State *state) {
    lua_pushcclosure(state, call_decoder, 1);
    return 1;
}

static int uninterruptible(lua_State *state) {
    lua_pushcclosure(state, call_protected, 1);
    return 1;
}

flotilla_lua *flotilla_lua_open(flotilla_lua_limits limits, void *context) {
    static const luaL_Reg libraries[] = {
        {"_G", luaopen_base},   {"string", luaopen_string}, {"table", luaopen_table},
        {"math", luaopen_math}, {"bit", luaopen_bit},       {"cjson", luaopen_cjson},
        {"cmsgpack", flotilla_lua_open_cmsgpack},           {"struct", flotilla_lua_open_struct},
    };
    flotilla_lua *lua = calloc(1, sizeof *lua);
    if (!lua || start_timer(lua)) {
        free(lua);
        return NULL;
    }
    lua->context = context;
    lua->limits = limits;
    lua->blocks = (block){&lua->blocks, &lua->blocks};
    lua->protections = 1;
    lua->state = lua_newstate(allocate, lua);
    for (size_t index = 0; index < sizeof libraries / sizeof *libraries; index++) {
        lua_pushcfunction(lua->state, libraries[index].func);
        lua_call(lua->state, 0, 1);
        lua_setglobal(lua->state, libraries[index].name);
    }
    lua_register(lua->state, "uninterruptible", uninterruptible);
    lua_register(lua->state, "limited_decoder", limited_decoder);
    lua_sethook(lua->state, count_instructions, LUA_MASKCOUNT, HOOK_INSTRUCTIONS);
    return lua;
}

void flotilla_lua_close(flotilla_lua *lua) {
    timer_delete(lua->timer);
    for (block *current = lua->blocks.next, *next; current != &lua->blocks; current = next) {
        next = current->next;
        free(current);
    }
    free(lua);
}

lua_State *flotilla_lua_state(flotilla_lua *lua) { return lua->state; }
void *flotilla_lua_context(lua_State *state) { return owner(state)->context; }
void flotilla_lua_stop(flotilla_lua *lua) { lua->violation = FLOTILLA_LUA_STOPPED; }

flotilla_lua_status flotilla_lua_violation(lua_State *state) { return running ? owner(state)->violation : 0; }

void flotilla_lua_begin(flotilla_lua *lua) {
    lua->instructions = lua->ticks = lua->violation = 0;
    running = lua;
}

flotilla_lua_status flotilla_lua_call(flotilla_lua *lua, int arguments) {
    if (sigsetjmp(lua->exit, 0)) {
        running = NULL;
        lua->protections = 1;
        return lua->violation;
    }
    unprotect(lua);
    int failed = lua_pcall(lua->state, arguments, 1, 0);
    protect(lua);
    running = NULL;
    return failed ? FLOTILLA_LUA_RAISED : FLOTILLA_LUA_RETURNED;
}
