import { Interpreter } from './lua/interpreter.ts'
import { sha1 } from './sha1.ts'

/** Memory for the texts of the scripts that a server knows by their hash. */
const KNOWN_BYTES_MAX = 64 * 1024 * 1024
/** Memory for a known script besides its text; an estimate. */
const SCRIPT_BYTES = 256

/** The scripts that one server knows, and the interpreter that runs them for all its clients. */
export class Scripts {
  readonly interpreter = new Interpreter()
  /** The texts of scripts by the SHA-1 of each, the oldest first, and the other way round. */
  readonly #sources = new Map<string, string>()
  readonly #hashes = new Map<string, string>()
  #knownBytes = 0

  sourceOf(hash: string): string | undefined {
    return this.#sources.get(hash)
  }

  /** Keeps the text of a script, so that it can be called by its hash. */
  remember(source: string): string {
    const known = this.#hashes.get(source)
    if (known !== undefined) return known
    const hash = sha1(Buffer.from(source, 'latin1'))
    this.#sources.set(hash, source)
    this.#hashes.set(source, hash)
    this.#knownBytes += source.length + SCRIPT_BYTES
    for (const [oldest, text] of this.#sources) {
      if (this.#knownBytes <= KNOWN_BYTES_MAX) break
      this.#sources.delete(oldest)
      this.#hashes.delete(text)
      this.#knownBytes -= text.length + SCRIPT_BYTES
    }
    return hash
  }

  forgetAll(): void {
    this.#sources.clear()
    this.#hashes.clear()
    this.#knownBytes = 0
  }
}
