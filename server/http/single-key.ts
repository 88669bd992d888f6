/** `GET`, `PUT` and `DELETE` of `/kv/KEY`, with conditions on ETags (RFC 9110 §13). */

import { badArgumentError, parseKeyArgument } from '../../client/arguments.ts'
import type { Client, WriteOutcome } from '../../client/index.ts'
import { StoredValue } from '../../client/stored-value.ts'
import { StoreError } from '../../protocol/errors.ts'
import { MILLIS_MAX } from '../../protocol/limits.ts'
import { writeOutcomeToJson } from '../../runtime/json-records.ts'
import { type KeyCall, sendJson, writeHead } from './call.ts'
import type { ETags } from './etags.ts'
import { conditionOfWrite, QueryParameters, readValue } from './request.ts'

export async function getKey(call: KeyCall, key: Buffer): Promise<void> {
  const { request, response } = call
  refuseParameters(call)
  const parsedKey = parseKeyArgument(key)
  call.demand('read', parsedKey)
  const client = await call.client()
  const local = await call.readLocally?.(parsedKey)
  let found: Awaited<ReturnType<Client['get']>> = null
  const mustAskCluster = local === undefined
  if (mustAskCluster) found = await client.get(key).catch(explainWrongType)
  else if (local !== null) found = new StoredValue(local, true) // true: the value is committed
  call.demand('read', parsedKey) // the grant may have been revoked meanwhile
  if (found === null) return sendJson(response, 404, { found: false })
  if (found.type !== 'string') throw collectionError()
  const { value, version, expiresAt } = found
  const etags = call.etags(client)
  const headers = {
    etag: etags.quoted(version),
    ...(expiresAt !== null && { 'catenary-expires-at': expiresAt.toISOString() }),
  }
  const { 'if-match': match = '*', 'if-none-match': noneMatch } = request.headers
  if (!etags.namesVersion(match, version)) return sendJson(response, 412, { found: true, version }, headers)
  if (noneMatch !== undefined && etags.namesVersion(noneMatch, version))
    return void writeHead(response, 304, headers).end()
  call.hold(value.length)
  const all = { 'content-type': 'application/octet-stream', 'content-length': value.length, ...headers }
  writeHead(response, 200, all).end(value)
}

const collectionError = () =>
  new StoreError('WRONG_TYPE', 'the key holds a collection, such as a hash: use a Redis client')

function explainWrongType(error: unknown): never {
  throw error instanceof StoreError && error.code === 'WRONG_TYPE' ? collectionError() : error
}

export async function putKey(call: KeyCall, key: Buffer): Promise<void> {
  const { request } = call
  const parameters = new QueryParameters(call.query, ['expiresInMs', 'keepExpiry'])
  const expiresInMs = parameters.wholeNumber('expiresInMs', MILLIS_MAX)
  const options = {
    signal: call.signal(),
    keepExpiry: parameters.flag('keepExpiry'),
    ...(expiresInMs !== undefined && { expiresInMs }),
  }
  call.demand('write', parseKeyArgument(key))
  const etags = call.etags(await call.client())
  const condition = conditionOfWrite(request, etags)
  const value = await readValue(request, call.hold)
  await call.awaitTurn()
  call.demand('write', parseKeyArgument(key)) // the grant may have been revoked meanwhile
  const outcome = await call.write(key, value, { ...condition, ...options })
  sendOutcome(call, etags, outcome, outcome.applied ? outcome.version : outcome.current?.version)
}

export async function deleteKey(call: KeyCall, key: Buffer): Promise<void> {
  refuseParameters(call)
  await call.awaitTurn()
  call.demand('write', parseKeyArgument(key))
  const etags = call.etags(await call.client())
  const { ifAbsent, ifPresent, ...condition } = conditionOfWrite(call.request, etags)
  if (ifAbsent) throw badArgumentError('a DELETE cannot have If-None-Match')
  const outcome = await call.write(key, null, { signal: call.signal(), ...condition })
  // The store accepts the deletion of an absent key, and reports version 0. `If-Match: *` must refuse it.
  const wasAbsent = outcome.applied && outcome.version === 0
  if (ifPresent && wasAbsent) return sendOutcome(call, etags, { applied: false, current: null })
  sendOutcome(call, etags, outcome, outcome.applied ? undefined : outcome.current?.version)
}

/** @throws {StoreError} `BAD_ARGUMENT` if the URL has any parameter. */
function refuseParameters({ query }: KeyCall): void {
  if (query !== '') new QueryParameters(query, []) // it throws, because no name is allowed
}

/** @param version - the version of the key after the request, if the key is present. */
function sendOutcome({ response }: KeyCall, etags: ETags, outcome: WriteOutcome, version?: number): void {
  const body = writeOutcomeToJson(outcome)
  sendJson(
    response,
    outcome.applied ? 200 : 412,
    body,
    version === undefined ? {} : { etag: etags.quoted(version) },
  )
}
