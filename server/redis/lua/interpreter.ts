/** Runs the Lua scripts of all clients, as Redis 7 does. */
import type { WorkMeter } from '../programs/work-meter.ts'
import { ReplyError, ScriptLimitError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import type { LuaScriptInvocation, RedisCallHandler } from './redis-library.ts'
import { LuaSandbox } from './sandbox.ts'
import { parseScriptFlags, ScriptRefusedError } from './shebang.ts'
import { LuaPanic } from './web-assembly.ts'

const MIB = 1024 * 1024
/** The units of work for making a new sandbox. */
const COST_OF_SANDBOX = 2000

/** The default limit for the memory of the sandbox. */
const MEMORY_BYTES_MAX = 64 * MIB
/** A sandbox's memory never shrinks. So the sandbox is replaced after a script that needed more than this. */
const KEPT_MEMORY_BYTES_MAX = 32 * MIB

/** The size limit for the cache of compiled scripts. Above it, the least recently used ones are evicted. */
const CACHE_BYTES_MAX = 2 * MIB
/** The estimated memory overhead of one compiled script in the cache, however short its source is. */
const SCRIPT_OVERHEAD_BYTES = 1024

/**
 * One interpreter serves all clients. The first script of a process takes about 30 ms longer, because Lua
 * itself is compiled then. To avoid that delay, call `load` with any script in advance.
 */
export class LuaScriptInterpreter {
  readonly #memoryBytesMax: number
  #sandbox: LuaSandbox | null = null
  /** The registry references of compiled scripts by their source, the least recently used first. */
  readonly #scripts = new Map<string, number>()
  /** The estimated size of `#scripts`: each script counts as its source plus `SCRIPT_OVERHEAD_BYTES`. */
  #cacheBytes = 0
  #mostRecentSource = ''

  constructor({ memoryBytesMax = MEMORY_BYTES_MAX } = {}) {
    this.#memoryBytesMax = memoryBytesMax
  }

  /**
   * Compiles a script, unless it is already in the cache.
   *
   * @throws {ReplyError} the script does not compile. The message is that of Redis.
   */
  load(source: string, meter: WorkMeter): void {
    this.#runInSandbox(meter, (sandbox) => this.#compileOrReuse(sandbox, source))
  }

  /**
   * Runs a script and writes its reply. Exceptions from `call` propagate to the caller.
   *
   * @throws {BatchAbortedError} the script has done too much work, or has used up its memory.
   * @throws {ReplyError} the script has failed. The message is that of Redis.
   */
  run(script: LuaScriptInvocation, call: RedisCallHandler, reply: ReplyWriter, meter: WorkMeter): void {
    const replyStart = reply.length
    const error = this.#runInSandbox(meter, (sandbox) => {
      const reference = this.#compileOrReuse(sandbox, script.source)
      try {
        return sandbox.run(reference, script, call, reply)
      } catch (thrown) {
        reply.rewind(replyStart)
        throw thrown
      }
    })
    if (error !== null) throw new ReplyError(error)
  }

  /**
   * Runs `action` in the sandbox. A JavaScript exception that passes through Lua leaves the sandbox
   * unusable, so the next script then gets a new one. It also gets a new one if this one has grown too large.
   */
  #runInSandbox<T>(meter: WorkMeter, action: (sandbox: LuaSandbox) => T): T {
    if (this.#sandbox === null) meter.announce(COST_OF_SANDBOX)
    this.#sandbox ??= new LuaSandbox(this.#memoryBytesMax)
    const sandbox = this.#sandbox
    sandbox.lua.begin(meter)
    try {
      const result = action(sandbox)
      if (sandbox.lua.memoryBytes > KEPT_MEMORY_BYTES_MAX) this.#discardSandbox()
      return result
    } catch (thrown) {
      // A refused script has not run, so the sandbox is still usable.
      if (thrown instanceof ScriptRefusedError) throw thrown
      this.#discardSandbox()
      throw toScriptError(thrown)
    } finally {
      sandbox.lua.meter = null
    }
  }

  #discardSandbox(): void {
    this.#sandbox = null
    this.#scripts.clear()
    this.#cacheBytes = 0
    this.#mostRecentSource = ''
  }

  /**
   * Returns the registry reference of the compiled script, and keeps it in the cache.
   * @throws {ScriptRefusedError} the script does not compile, or its shebang line is invalid.
   */
  #compileOrReuse(sandbox: LuaSandbox, source: string): number {
    const cached = this.#scripts.get(source)
    if (cached !== undefined) {
      if (source !== this.#mostRecentSource) this.#markMostRecent(source, cached)
      return cached
    }
    parseScriptFlags(source) // throws if the shebang line is invalid
    const result = sandbox.compile(source)
    if (result.type === 'failed')
      throw new ScriptRefusedError(`ERR Error compiling script (new function): ${result.message}`)
    this.#markMostRecent(source, result.reference)
    this.#cacheBytes += source.length + SCRIPT_OVERHEAD_BYTES
    this.#evictLeastRecentlyUsed(sandbox)
    return result.reference
  }

  #markMostRecent(source: string, reference: number): void {
    this.#scripts.delete(source)
    this.#scripts.set(source, reference)
    this.#mostRecentSource = source
  }

  #evictLeastRecentlyUsed(sandbox: LuaSandbox): void {
    for (const [source, reference] of this.#scripts) {
      if (this.#cacheBytes <= CACHE_BYTES_MAX || source === this.#mostRecentSource) return
      this.#scripts.delete(source)
      sandbox.forget(reference)
      this.#cacheBytes -= source.length + SCRIPT_OVERHEAD_BYTES
    }
  }
}

/**
 * Converts an exception that came out of Lua to an error for the client. `LuaPanic` means that Lua is out of
 * memory. A stack overflow appears as a `RangeError`, or as a WebAssembly trap, so every trap counts as one.
 * Any other exception is returned unchanged.
 */
function toScriptError(thrown: unknown): unknown {
  if (thrown instanceof LuaPanic) return new ScriptLimitError('ERR not enough memory')
  // V8 gives this error no code, so only its message distinguishes it from any other `RangeError`.
  const isStackOverflow = thrown instanceof RangeError && thrown.message.includes('call stack')
  const isTrap = thrown instanceof Error && thrown.name === 'RuntimeError'
  return isStackOverflow || isTrap ? new ScriptLimitError('ERR stack overflow') : thrown
}
