/** `redis.call` and the other functions of the table `redis`, and `math.random`, which Redis has replaced. */

import { printNumber } from '../numbers.ts'
import { Args } from '../request-reader.ts'
import { REDIS_VERSION } from '../settings.ts'
import { sha1 } from '../sha1.ts'
import type { Library } from './library.ts'
import { type Machine, TYPE } from './machine.ts'
import { Random } from './random.ts'
import { pushError, pushField, ReplyToLua } from './reply-to-lua.ts'

export interface ScriptCall {
  /** The text of the script. Here and below, each character stands for one byte. */
  readonly source: string
  readonly keys: readonly string[]
  readonly args: readonly string[]
  /**
   * Tells whether the user may carry out a command; null if there is no such command. Absent: the user may
   * carry out everything.
   */
  readonly isAllowed?: (args: Args) => boolean | null
}

/**
 * Carries out one Redis command for the script. The arguments lie in the memory of the script, and are valid
 * until this returns. What it throws ends the script and reaches the caller of the script.
 *
 * @returns the reply, errors included, in RESP of the version asked for. It is valid until the next call, and
 * any bytes may follow it.
 */
export type CallRedis = (args: Args, protocol: 2 | 3) => Uint8Array

/** Receives what a script writes with `redis.log`. The level is 0 for debugging up to 3 for warnings. */
export type ScriptLogger = (level: number, text: string) => void

/** A command costs about as much as so many instructions of Lua. */
const STEPS_PER_CALL = 300
const HASH_STEPS = 500
const [LOG_LEVEL_MAX, REPLICATE_ALL] = [3, 3]
const WRONG_ARGUMENTS = 'wrong number or type of arguments'

export class RedisLibrary {
  /** What `redis.setresp` has chosen. */
  protocol: 2 | 3 = 2
  readonly #lua: Machine
  readonly #logger: ScriptLogger
  readonly #args = new Args()
  readonly #replies: ReplyToLua
  #call: CallRedis | null = null
  #isAllowed: ScriptCall['isAllowed']
  /** Numbers for all scripts, one after the other, as in Redis. */
  readonly #random = new Random()
  /** Numbers for a script that has called `math.randomseed`. */
  #seeded: Random | null = null

  constructor(lua: Machine, logger: ScriptLogger) {
    this.#lua = lua
    this.#logger = logger
    this.#replies = new ReplyToLua(lua)
  }

  /** Prepares the next script. */
  begin(call: CallRedis, isAllowed: ScriptCall['isAllowed']): void {
    this.#call = call
    this.#isAllowed = isAllowed
    this.protocol = 2
    this.#seeded = null
  }

  end(): void {
    this.#call = null
  }

  libraries(): { readonly redis: Library; readonly math: Library } {
    const [major = 0, minor = 0, patch = 0] = REDIS_VERSION.split('.').map(Number)
    return {
      redis: {
        ...{ LOG_DEBUG: 0, LOG_VERBOSE: 1, LOG_NOTICE: 2, LOG_WARNING: 3 },
        ...{ REPL_NONE: 0, REPL_AOF: 1, REPL_SLAVE: 2, REPL_REPLICA: 2, REPL_ALL: REPLICATE_ALL },
        REDIS_VERSION,
        REDIS_VERSION_NUM: (major << 16) | (minor << 8) | patch,
        call: (thread) => this.#command(thread, true),
        pcall: (thread) => this.#command(thread, false),
        error_reply: (thread) => this.#errorReply(thread),
        status_reply: (thread) => this.#statusReply(thread),
        acl_check_cmd: (thread) => this.#checkRights(thread),
        sha1hex: (thread) => this.#sha1(thread),
        log: (thread) => this.#writeLog(thread),
        setresp: (thread) => this.#setProtocol(thread),
        set_repl: (thread) => this.#setReplication(thread),
        replicate_commands: (thread) => this.#answer(thread, true),
        breakpoint: (thread) => this.#answer(thread, false),
        debug: () => 0,
      },
      math: {
        random: (thread) => this.#nextRandom(thread),
        randomseed: (thread) => {
          const seed = this.#lua.api.luaL_checkinteger(thread, 1)
          this.#seeded = new Random()
          this.#seeded.seed(seed)
          return 0
        },
      },
    }
  }

  #fail(thread: number, text: string): never {
    pushError(this.#lua, thread, text)
    return this.#lua.raise(thread)
  }

  #answer(thread: number, yes: boolean): number {
    this.#lua.api.lua_pushboolean(thread, yes ? 1 : 0)
    return 1
  }

  /** Carries out a command. If `raises`, its error is an error of Lua; otherwise it is the result. */
  #command(thread: number, raises: boolean): number {
    const lua = this.#lua
    lua.charge(STEPS_PER_CALL)
    const problem = this.#arguments(thread)
    if (problem !== null) {
      pushError(lua, thread, problem)
      return raises ? lua.raise(thread) : 1
    }
    if (this.#call === null) throw new Error('a script runs, but nothing carries out its commands')
    const reply = this.#call(this.#args, this.protocol)
    const isError = reply[0] === 45
    this.#replies.push(thread, reply)
    return raises && isError ? lua.raise(thread) : 1
  }

  #checkRights(thread: number): number {
    const problem = this.#arguments(thread)
    if (problem !== null) return this.#fail(thread, problem)
    const may = this.#isAllowed === undefined || this.#isAllowed(this.#args)
    if (may === null) return this.#fail(thread, 'Invalid command passed to redis.acl_check_cmd()')
    return this.#answer(thread, may)
  }

  /** Finds the arguments of a command. @returns what is wrong with them, or null. */
  #arguments(thread: number): string | null {
    const lua = this.#lua
    const args = this.#args
    const count = lua.api.lua_gettop(thread)
    if (count === 0) return 'Please specify at least one argument for this redis lib call'
    args.clear()
    for (let i = 1; i <= count; i++) {
      if (lua.api.lua_type(thread, i) === TYPE.number) {
        // Lua itself would print only 14 digits.
        lua.pushText(thread, printNumber(lua.api.lua_tonumber(thread, i)))
        lua.api.lua_replace(thread, i)
      }
      const at = lua.string(thread, i)
      if (at === 0) return 'Lua redis lib command arguments must be strings or integers'
      args.add(at, at + lua.stringLength)
    }
    // The memory may have moved meanwhile.
    args.buffer = lua.buffer
    return null
  }

  #errorReply(thread: number): number {
    const isText = this.#isOneText(thread)
    const text = isText ? this.#lua.text(thread, 1) : WRONG_ARGUMENTS
    pushError(this.#lua, thread, isText && !text.startsWith('-') ? `-${text}` : text)
    return 1
  }

  #statusReply(thread: number): number {
    if (this.#isOneText(thread)) pushField(this.#lua, thread, 'ok', this.#lua.text(thread, 1))
    else pushError(this.#lua, thread, WRONG_ARGUMENTS)
    return 1
  }

  #isOneText(thread: number): boolean {
    const { api } = this.#lua
    return api.lua_gettop(thread) === 1 && api.lua_type(thread, 1) === TYPE.string
  }

  #sha1(thread: number): number {
    const lua = this.#lua
    if (lua.api.lua_gettop(thread) !== 1) return this.#fail(thread, 'wrong number of arguments')
    const at = lua.argument(thread, 1)
    lua.charge(HASH_STEPS + (lua.stringLength >>> 2))
    lua.pushText(thread, sha1(lua.buffer.subarray(at, at + lua.stringLength)))
    return 1
  }

  #writeLog(thread: number): number {
    const { api } = this.#lua
    const count = api.lua_gettop(thread)
    if (count < 2) return this.#fail(thread, 'redis.log() requires two arguments or more.')
    if (api.lua_isnumber(thread, 1) === 0)
      return this.#fail(thread, 'First argument must be a number (log level).')
    const level = Math.trunc(api.lua_tonumber(thread, 1))
    if (!(level >= 0 && level <= LOG_LEVEL_MAX)) return this.#fail(thread, 'Invalid debug level.')
    const words: string[] = []
    for (let i = 2; i <= count; i++) {
      if (api.lua_isstring(thread, i) === 1) words.push(this.#lua.text(thread, i))
    }
    this.#logger(level, words.join(' '))
    return 0
  }

  #setProtocol(thread: number): number {
    const { api } = this.#lua
    if (api.lua_gettop(thread) !== 1) return this.#fail(thread, 'redis.setresp() requires one argument.')
    const protocol = Math.trunc(api.lua_tonumber(thread, 1))
    if (protocol !== 2 && protocol !== 3) return this.#fail(thread, 'RESP version must be 2 or 3.')
    this.protocol = protocol
    return 0
  }

  /** Checks the argument and does nothing: every replica gets every write. */
  #setReplication(thread: number): number {
    const { api } = this.#lua
    if (api.lua_gettop(thread) !== 1) return this.#fail(thread, 'redis.set_repl() requires two arguments.')
    if ((api.lua_tonumber(thread, 1) & ~REPLICATE_ALL) === 0) return 0
    const names = 'REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE'
    return this.#fail(thread, `Invalid replication flags. Use ${names}.`)
  }

  #nextRandom(thread: number): number {
    const lua = this.#lua
    const { api } = lua
    const fraction = (this.#seeded ?? this.#random).next()
    const count = api.lua_gettop(thread)
    if (count > 2) return lua.fail(thread, 'wrong number of arguments')
    if (count === 0) {
      api.lua_pushnumber(thread, fraction)
      return 1
    }
    const least = count === 1 ? 1 : api.luaL_checkinteger(thread, 1)
    const greatest = api.luaL_checkinteger(thread, count)
    if (least > greatest) return lua.refuse(thread, count, 'interval is empty')
    api.lua_pushnumber(thread, Math.floor(fraction * (greatest - least + 1)) + least)
    return 1
  }
}
