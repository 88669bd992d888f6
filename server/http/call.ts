import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import type { Client } from '../../client/index.ts'
import type { Role } from '../../protocol/access.ts'
import type { VersionedValue } from '../../protocol/commands.ts'
import type { Key } from '../../protocol/ids.ts'
import type { ETags } from './etags.ts'
import type { KeyCaller } from './gateway.ts'

/**
 * Tries a strong read on the fast path of this server's own replica.
 *
 * @returns the value, null if the key is absent, or undefined if the read must be forwarded.
 * @throws {StoreError} `OVERLOADED`: the read has waited too long behind other clients.
 */
export type LocalReader = (key: Key) => Promise<VersionedValue | null | undefined>

/** One admitted request for keys, with what its handler needs. */
export interface KeyCall extends Pick<KeyCaller, 'client' | 'write'> {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  /** The part of the URL after the question mark. */
  readonly query: string
  /** Reads at this server's own replica. It is undefined in a process without replicas. */
  readonly readLocally: LocalReader | undefined
  /** See `KeyApiOptions.confirmsStreams`. */
  readonly confirmsStream: boolean
  /**
   * Waits while the server is busy with other clients. Call it before the request has any effect.
   * @throws {StoreError} `OVERLOADED`: the request has waited too long.
   */
  awaitTurn(): Promise<void> | undefined
  /**
   * Returns a signal that aborts when the caller hangs up, and for a stream also when the server stops.
   * It is a function because Node.js creates a signal lazily, and that costs more than reading a key.
   */
  signal(): AbortSignal
  /** Returns the ETags of a client's cluster. */
  etags(client: Client): ETags
  /** @throws {StoreError} `FORBIDDEN`, unless the caller has this role on the prefix at this moment. */
  demand(role: Role, prefix: Key): void
  /**
   * Counts bytes that are in memory for this request, until it ends or `release` is called.
   *
   * @throws {StoreError} `OVERLOADED`: the caller's requests hold too many bytes.
   */
  hold(bytes: number): void
  release(): void
}

/** These headers keep a browser from storing, running or rendering an answer, or sharing it across sites. */
const INERT_HEADERS = {
  'cache-control': 'no-store',
  'x-content-type-options': 'nosniff',
  'content-security-policy': "sandbox; default-src 'none'",
  'cross-origin-resource-policy': 'same-origin',
}

/** Begins an answer. */
export const writeHead = (response: ServerResponse, status: number, headers: OutgoingHttpHeaders) =>
  response.writeHead(status, { ...INERT_HEADERS, ...headers })

export function sendJson(
  response: ServerResponse,
  status: number,
  body: object,
  headers: OutgoingHttpHeaders = {},
): void {
  const text = `${JSON.stringify(body)}\n`
  const all = { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text), ...headers }
  writeHead(response, status, all).end(text)
}
