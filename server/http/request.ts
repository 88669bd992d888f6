/** Parses the URL, conditions and body of a request for keys. Unsupported options are refused. */
import type { IncomingMessage } from 'node:http'
import { badArgumentError, type ConditionOptions } from '../../client/arguments.ts'
import { StoreError } from '../../protocol/errors.ts'
import { VALUE_BYTES_MAX } from '../../protocol/limits.ts'
import type { ETags } from './etags.ts'

/**
 * Decodes `%XX` to bytes, which need not be UTF-8.
 * @throws {StoreError} `BAD_ARGUMENT`.
 */
export function percentDecode(text: string): Buffer {
  if (/%(?![0-9a-f]{2})/i.test(text)) throw badArgumentError('write a percent sign in a URL as %25')
  const decode = (_: string, hex: string) => String.fromCharCode(Number.parseInt(hex, 16))
  return Buffer.from(text.replace(/%(..)/g, decode), 'latin1')
}

/** An error quotes at most this many characters of an unknown parameter's name. */
const QUOTED_NAME_LENGTH_MAX = 64

/** The parameters after the question mark. As in a form, `+` stands for a space. */
export class QueryParameters<Name extends string> {
  readonly #values = new Map<string, Buffer>()

  /** @throws {StoreError} `BAD_ARGUMENT`: a parameter is not among `names`, or is given twice. */
  constructor(query: string, names: readonly Name[]) {
    for (const pair of query.split('&').filter((one) => one !== '')) {
      const [name = '', ...value] = pair.replaceAll('+', ' ').split('=')
      const advice = names.length === 0 ? 'write a question mark in a key as %3F' : `use ${names.join(', ')}`
      if (!names.includes(name as Name)) {
        const quotedName = JSON.stringify(name.slice(0, QUOTED_NAME_LENGTH_MAX))
        throw badArgumentError(`there is no parameter ${quotedName} here; ${advice}`)
      }
      if (this.#values.has(name)) throw badArgumentError(`give ${name} only once`)
      this.#values.set(name, percentDecode(value.join('=')))
    }
  }

  bytes(name: Name): Buffer | undefined {
    return this.#values.get(name)
  }

  wholeNumber(name: Name, max: number): number | undefined {
    const text = this.bytes(name)?.toString()
    if (text === undefined) return undefined
    if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text)
    throw badArgumentError(`${name}: use a whole number from 1 to ${max}`)
  }

  flag(name: Name): boolean {
    const text = this.bytes(name)?.toString() ?? 'false'
    if (!['', 'true', 'false'].includes(text)) throw badArgumentError(`${name}: use true or false`)
    return text !== 'false'
  }
}

/** The headers that would change what a write means, and that we do not implement. */
const REFUSED_HEADERS = ['if-unmodified-since', 'content-range', 'content-encoding']

/**
 * Turns `If-Match` or `If-None-Match` into the condition of a write.
 * @throws {StoreError} `BAD_ARGUMENT`: the store cannot check this condition, or a header is not supported.
 */
export function conditionOfWrite({ headers }: IncomingMessage, etags: ETags): ConditionOptions {
  const refused = REFUSED_HEADERS.find((name) => headers[name] !== undefined)
  if (refused !== undefined) throw badArgumentError(`a write cannot have the header ${refused}`)
  const { 'if-match': match, 'if-none-match': noneMatch, 'transfer-encoding': coding = 'chunked' } = headers
  if (coding.toLowerCase() !== 'chunked') throw badArgumentError('Transfer-Encoding: use only chunked')
  if (match === undefined && noneMatch === undefined) return {}
  if (match === undefined && noneMatch === '*') return { ifAbsent: true }
  if (match === '*' && noneMatch === undefined) return { ifPresent: true }
  if (match !== undefined && noneMatch === undefined) return { ifVersion: etags.demandedVersion(match) }
  throw badArgumentError('a write takes one condition: If-Match with one ETag or *, or If-None-Match: *')
}

/**
 * Reads the body of a request. `hold` is called with the size of each part as it arrives, and may throw.
 *
 * @throws {StoreError} `TOO_LARGE`, or `BAD_ARGUMENT` if the body is cut short.
 */
export async function readValue(request: IncomingMessage, hold: (bytes: number) => void): Promise<Buffer> {
  const tooLarge = () => new StoreError('TOO_LARGE', `a value may have at most ${VALUE_BYTES_MAX} bytes`)
  if (Number(request.headers['content-length']) > VALUE_BYTES_MAX) throw tooLarge()
  const parts: Buffer[] = []
  let bytes = 0
  try {
    for await (const part of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      bytes += part.length
      if (bytes > VALUE_BYTES_MAX) throw tooLarge()
      hold(part.length)
      parts.push(part)
    }
  } catch (error) {
    request.resume() // the client may read our answer only after it has sent the rest
    throw error instanceof StoreError ? error : badArgumentError('the body of the request was cut short')
  }
  return Buffer.concat(parts)
}
