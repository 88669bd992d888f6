/** Implements the Lua table `redis`, and Redis's own versions of `math.random` and `math.randomseed`. */

import { REDIS_VERSION } from '../listener/settings.ts'
import { sha1 } from '../programs/sha1.ts'
import { formatDouble } from '../resp/numbers.ts'
import { RespRequestArguments } from '../resp/request-reader.ts'
import { castToInt, readLuaIntArgument } from './integers.ts'
import type { LuaLibrary } from './library.ts'
import { LUA_TYPE, type LuaVm, NULL_POINTER } from './lua-vm.ts'
import { LuaRandom } from './random.ts'
import { pushLuaErrorTable, pushSingleFieldTable, ReplyToLuaConverter } from './reply-to-lua.ts'

/** A script with its keys and arguments. In all these strings, each character stands for one byte. */
export interface LuaScriptInvocation {
  readonly source: string
  readonly keys: readonly string[]
  readonly args: readonly string[]
  /**
   * Returns whether the user may run a command, or null if there is no such command. If absent, all commands
   * are allowed.
   */
  readonly isAllowed?: (args: RespRequestArguments) => boolean | null
}

/**
 * Executes one Redis command for the script. The arguments are valid only until it returns. An exception from
 * it ends the script and propagates to the script's caller.
 *
 * @returns the reply or error, in the requested RESP version. The bytes are valid until the next call, and
 * may be followed by unrelated bytes.
 */
export type RedisCallHandler = (args: RespRequestArguments, protocol: 2 | 3) => Uint8Array

/** Arguments up to this total size use a shared buffer, and need no allocation. */
const SHARED_BUFFER_BYTES = 16 * 1024
/** Up to this length, a loop copies faster than a native call. */
const LOOP_COPY_BYTES_MAX = 64
/** The units of work (see `LuaVm.spend`) for collecting the arguments of one command. */
const COST_OF_COMMAND = 1
/** The units of work for converting one numeric argument to text. */
const COST_OF_NUMBER = 0.3
/** The units of work for one `redis.sha1hex`, in addition to the work for its bytes. */
const COST_OF_SHA1 = 3
/** Hashing a byte counts as this many times the work of copying it. */
const SHA1_BYTE_COST_FACTOR = 2
/** An error reply begins with `-`. */
const RESP_ERROR_BYTE = 0x2d
/** The highest level of `redis.log`, which scripts know as `redis.LOG_WARNING`. */
const LOG_LEVEL_MAX = 3
/** All flag bits that `redis.set_repl` accepts: `REPL_AOF | REPL_REPLICA`. */
const REPL_ALL = 3
const WRONG_ARGUMENTS = 'wrong number or type of arguments'

/**
 * The functions that Redis gives to scripts, and their state during one script. As in Lua's C API, each
 * function takes its arguments from the stack of `thread`, pushes its results, and returns their number.
 */
export class LuaRedisLibrary {
  /** The RESP version in which the script gets the replies of commands. `redis.setresp` changes it. */
  protocol: 2 | 3 = 2
  readonly #lua: LuaVm
  readonly #args = new RespRequestArguments()
  readonly #sharedBuffer = Buffer.alloc(SHARED_BUFFER_BYTES)
  readonly #replyConverter: ReplyToLuaConverter
  #executeCommand: RedisCallHandler | null = null
  #isAllowed: LuaScriptInvocation['isAllowed']
  /** The random generator that all scripts share, as in Redis. */
  readonly #random = new LuaRandom()
  /** The private random generator of a script that has called `math.randomseed`. */
  #seededRandom: LuaRandom | null = null

  constructor(lua: LuaVm) {
    this.#lua = lua
    this.#replyConverter = new ReplyToLuaConverter(lua)
  }

  /** Prepares the next script. */
  begin(executeCommand: RedisCallHandler, isAllowed: LuaScriptInvocation['isAllowed']): void {
    this.#executeCommand = executeCommand
    this.#isAllowed = isAllowed
    this.protocol = 2
    this.#seededRandom = null
  }

  /** Ends a script, and lets go of its handler and of any large buffer with its arguments. */
  end(): void {
    this.#executeCommand = null
    this.#args.buffer = this.#sharedBuffer
  }

  libraries(): { readonly redis: LuaLibrary; readonly math: LuaLibrary } {
    const [major = 0, minor = 0, patch = 0] = REDIS_VERSION.split('.').map(Number)
    return {
      redis: {
        LOG_DEBUG: 0,
        LOG_VERBOSE: 1,
        LOG_NOTICE: 2,
        LOG_WARNING: LOG_LEVEL_MAX,
        REPL_NONE: 0,
        REPL_AOF: 1,
        REPL_SLAVE: 2,
        REPL_REPLICA: 2,
        REPL_ALL,
        REDIS_VERSION,
        REDIS_VERSION_NUM: (major << 16) | (minor << 8) | patch,
        call: (thread) => this.#callCommand(thread, 'raise'),
        pcall: (thread) => this.#callCommand(thread, 'return'),
        error_reply: (thread) => this.#errorReply(thread),
        status_reply: (thread) => this.#statusReply(thread),
        acl_check_cmd: (thread) => this.#checkAcl(thread),
        sha1hex: (thread) => this.#sha1Hex(thread),
        log: (thread) => this.#checkLogArguments(thread),
        setresp: (thread) => this.#setProtocol(thread),
        set_repl: (thread) => this.#checkReplicationFlags(thread),
        // These three do nothing. A script's effects are always replicated, and there is no debugger.
        replicate_commands: (thread) => this.#returnBoolean(thread, true),
        breakpoint: (thread) => this.#returnBoolean(thread, false),
        debug: () => 0,
      },
      math: {
        random: (thread) => this.#nextRandom(thread),
        randomseed: (thread) => {
          const seed = readLuaIntArgument(this.#lua, thread, 1)
          this.#seededRandom = new LuaRandom()
          this.#seededRandom.seed(seed)
          return 0
        },
      },
    }
  }

  /** Raises an error in Redis's form, `{err = ...}`. In contrast, `LuaVm.fail` raises a plain string. */
  #raiseRedisError(thread: number, text: string): never {
    pushLuaErrorTable(this.#lua, thread, text)
    return this.#lua.raise(thread)
  }

  #returnBoolean(thread: number, value: boolean): number {
    this.#lua.api.lua_pushboolean(thread, value ? 1 : 0)
    return 1
  }

  /** Executes the command of a `redis.call`, which raises an error, or `redis.pcall`, which returns it. */
  #callCommand(thread: number, onError: 'raise' | 'return'): number {
    const lua = this.#lua
    const problem = this.#collectArguments(thread)
    if (problem !== null) {
      pushLuaErrorTable(lua, thread, problem)
      return onError === 'raise' ? lua.raise(thread) : 1
    }
    if (this.#executeCommand === null) throw new Error('a script called a command outside `begin` and `end`')
    const reply = this.#executeCommand(this.#args, this.protocol)
    const isError = reply[0] === RESP_ERROR_BYTE
    this.#replyConverter.push(thread, reply)
    return onError === 'raise' && isError ? lua.raise(thread) : 1
  }

  /** Implements `redis.acl_check_cmd`, which tells the script whether its user may run a command. */
  #checkAcl(thread: number): number {
    const problem = this.#collectArguments(thread)
    if (problem !== null) return this.#raiseRedisError(thread, problem)
    const isAllowed = this.#isAllowed === undefined || this.#isAllowed(this.#args)
    if (isAllowed === null)
      return this.#raiseRedisError(thread, 'Invalid command passed to redis.acl_check_cmd()')
    return this.#returnBoolean(thread, isAllowed)
  }

  /**
   * Copies the arguments of a command from the stack into `#args`.
   * @returns an error message, or null if they are valid.
   */
  #collectArguments(thread: number): string | null {
    const lua = this.#lua
    const args = this.#args
    const count = lua.api.lua_gettop(thread)
    if (count === 0) return 'Please specify at least one argument for this redis lib call'
    lua.spend(COST_OF_COMMAND)
    args.clear()
    let bytes = 0
    for (let i = 1; i <= count; i++) {
      if (lua.api.lua_type(thread, i) === LUA_TYPE.number) {
        // Convert the number to text ourselves, because Lua would keep only 14 digits.
        lua.spend(COST_OF_NUMBER)
        lua.pushText(thread, formatDouble(lua.api.lua_tonumber(thread, i)))
        lua.api.lua_replace(thread, i)
      }
      const address = lua.stringAddress(thread, i)
      if (address === NULL_POINTER) return 'Lua redis lib command arguments must be strings or integers'
      args.add(address, address + lua.stringLength)
      bytes += lua.stringLength
    }
    lua.checkSize(bytes)
    lua.spendBytes(bytes)
    this.#copyArguments(bytes)
    return null
  }

  /** Copies the arguments out of Lua's memory. Commands expect them in one buffer, as in a request. */
  #copyArguments(bytes: number): void {
    const { starts, ends, count } = this.#args
    const from = this.#lua.buffer
    const to = bytes > SHARED_BUFFER_BYTES ? Buffer.allocUnsafeSlow(bytes) : this.#sharedBuffer
    for (let i = 0, at = 0; i < count; i++) {
      const start = starts[i] as number
      const end = ends[i] as number
      starts[i] = at
      if (end - start > LOOP_COPY_BYTES_MAX) at += from.copy(to, at, start, end)
      else for (let j = start; j < end; j++) to[at++] = from[j] as number
      ends[i] = at
    }
    this.#args.buffer = to
  }

  #errorReply(thread: number): number {
    if (this.#hasOneStringArgument(thread)) {
      // The leading `-` makes the first word of the script's text the error code.
      const text = this.#lua.messageText(thread, 1)
      pushLuaErrorTable(this.#lua, thread, text.startsWith('-') ? text : `-${text}`)
    } else pushLuaErrorTable(this.#lua, thread, WRONG_ARGUMENTS)
    return 1
  }

  #statusReply(thread: number): number {
    if (this.#hasOneStringArgument(thread))
      pushSingleFieldTable(this.#lua, thread, 'ok', this.#lua.messageText(thread, 1))
    else pushLuaErrorTable(this.#lua, thread, WRONG_ARGUMENTS)
    return 1
  }

  #hasOneStringArgument(thread: number): boolean {
    const { api } = this.#lua
    return api.lua_gettop(thread) === 1 && api.lua_type(thread, 1) === LUA_TYPE.string
  }

  #sha1Hex(thread: number): number {
    const lua = this.#lua
    if (lua.api.lua_gettop(thread) !== 1) return this.#raiseRedisError(thread, 'wrong number of arguments')
    // An argument that is neither a string nor a number counts as the empty string.
    const address = lua.stringAddress(thread, 1)
    lua.checkSize(lua.stringLength)
    lua.spend(COST_OF_SHA1)
    lua.spendBytes(SHA1_BYTE_COST_FACTOR * lua.stringLength)
    lua.pushText(thread, sha1(lua.buffer.subarray(address, address + lua.stringLength)))
    return 1
  }

  /**
   * Implements `redis.log`. It only checks the arguments, because a client must not fill the server's log.
   */
  #checkLogArguments(thread: number): number {
    const { api } = this.#lua
    const count = api.lua_gettop(thread)
    if (count < 2) return this.#raiseRedisError(thread, 'redis.log() requires two arguments or more.')
    if (api.lua_isnumber(thread, 1) === 0)
      return this.#raiseRedisError(thread, 'First argument must be a number (log level).')
    const level = castToInt(api.lua_tonumber(thread, 1))
    if (!(level >= 0 && level <= LOG_LEVEL_MAX)) return this.#raiseRedisError(thread, 'Invalid debug level.')
    return 0
  }

  #setProtocol(thread: number): number {
    const { api } = this.#lua
    if (api.lua_gettop(thread) !== 1)
      return this.#raiseRedisError(thread, 'redis.setresp() requires one argument.')
    const protocol = castToInt(api.lua_tonumber(thread, 1))
    if (protocol !== 2 && protocol !== 3) return this.#raiseRedisError(thread, 'RESP version must be 2 or 3.')
    this.protocol = protocol
    return 0
  }

  /**
   * Implements `redis.set_repl`. It only checks the argument, because every replica always gets every write.
   */
  #checkReplicationFlags(thread: number): number {
    const { api } = this.#lua
    // The message is that of Redis, although the function takes one argument.
    if (api.lua_gettop(thread) !== 1)
      return this.#raiseRedisError(thread, 'redis.set_repl() requires two arguments.')
    if ((castToInt(api.lua_tonumber(thread, 1)) & ~REPL_ALL) === 0) return 0
    const names = 'REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE'
    return this.#raiseRedisError(thread, `Invalid replication flags. Use ${names}.`)
  }

  /** Implements `math.random()`, `math.random(max)` and `math.random(min, max)`. */
  #nextRandom(thread: number): number {
    const lua = this.#lua
    const { api } = lua
    const fraction = (this.#seededRandom ?? this.#random).next()
    const count = api.lua_gettop(thread)
    if (count > 2) return lua.fail(thread, 'wrong number of arguments')
    if (count === 0) {
      api.lua_pushnumber(thread, fraction)
      return 1
    }
    const min = count === 1 ? 1 : readLuaIntArgument(lua, thread, 1)
    const max = readLuaIntArgument(lua, thread, count)
    if (min > max) return lua.failArgument(thread, count, 'interval is empty')
    // In Redis, the size of the interval is a C `int`, which may overflow.
    api.lua_pushnumber(thread, Math.floor(fraction * ((max - min + 1) | 0)) + min)
    return 1
  }
}
