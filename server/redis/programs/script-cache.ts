import { LuaScriptInterpreter } from '../lua/interpreter.ts'
import { ReplyError } from '../resp/reply-error.ts'
import { sha1 } from './sha1.ts'

const MIB = 1024 * 1024
/** The estimated memory overhead of a known script, in addition to its source. */
const SCRIPT_OVERHEAD_BYTES = 256
const sizeOf = (source: string): number => source.length + SCRIPT_OVERHEAD_BYTES

interface ScriptLimits {
  /** The memory limit for scripts from EVAL. Above it, the oldest scripts are evicted. */
  readonly evaluatedBytesMax: number
  /**
   * The memory limit for scripts from SCRIPT LOAD. One user may take half of the memory that the other users
   * have not used.
   */
  readonly loadedBytesMax: number
}

/** The scripts that one server knows, and the interpreter that runs them for all its clients. */
export class ScriptCache {
  readonly interpreter = new LuaScriptInterpreter()
  readonly #limits: ScriptLimits
  /** The sources from EVAL and from SCRIPT LOAD, by SHA-1, the oldest first. No script is in both maps. */
  readonly #evaluated = new Map<string, string>()
  readonly #loaded = new Map<string, string>()
  /** The hashes of all these scripts, by their sources. */
  readonly #hashes = new Map<string, string>()
  #evaluatedBytes = 0
  #loadedBytes = 0
  readonly #loadedBytesByOwner = new Map<string, number>()

  constructor(limits: ScriptLimits = { evaluatedBytesMax: 32 * MIB, loadedBytesMax: 64 * MIB }) {
    this.#limits = limits
  }

  sourceOf(hash: string): string | undefined {
    return this.#loaded.get(hash) ?? this.#evaluated.get(hash)
  }

  /** Keeps a script for a while, so that it can be called by its hash. */
  addEvaluated(source: string): void {
    if (this.#hashes.has(source)) return
    const hash = sha1(Buffer.from(source, 'latin1'))
    this.#evaluated.set(hash, source)
    this.#hashes.set(source, hash)
    this.#evaluatedBytes += sizeOf(source)
    for (const [oldestHash, oldestSource] of this.#evaluated) {
      if (this.#evaluatedBytes <= this.#limits.evaluatedBytesMax) break
      this.#evaluated.delete(oldestHash)
      this.#hashes.delete(oldestSource)
      this.#evaluatedBytes -= sizeOf(oldestSource)
    }
  }

  /**
   * Keeps a script until `flush`.
   *
   * @returns its hash.
   * @throws {ReplyError} the user `owner` has loaded too much.
   */
  load(source: string, owner: string): string {
    const hash = this.#hashes.get(source) ?? sha1(Buffer.from(source, 'latin1'))
    if (this.#loaded.has(hash)) return hash
    const size = sizeOf(source)
    const ownerBytes = this.#loadedBytesByOwner.get(owner) ?? 0
    const share = Math.floor((this.#limits.loadedBytesMax - (this.#loadedBytes - ownerBytes)) / 2)
    if (ownerBytes + size > share)
      throw new ReplyError(
        `OOM the loaded scripts of this user may have ${share} bytes together; use EVAL, or SCRIPT FLUSH`,
      )
    if (this.#evaluated.delete(hash)) this.#evaluatedBytes -= size
    this.#loaded.set(hash, source)
    this.#hashes.set(source, hash)
    this.#loadedBytes += size
    this.#loadedBytesByOwner.set(owner, ownerBytes + size)
    return hash
  }

  flush(): void {
    for (const map of [this.#evaluated, this.#loaded, this.#hashes, this.#loadedBytesByOwner]) map.clear()
    this.#evaluatedBytes = 0
    this.#loadedBytes = 0
  }
}
