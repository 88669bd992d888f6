/** Answers `/live/members`, with which the page shows the first members of a collection, such as a set. */
import { Client } from '../../client/client.ts'
import type { CollectionType } from '../../protocol/collections.ts'
import { bytesToJsonField } from '../../runtime/json-records.ts'
import { type KeyCall, sendJson } from '../../server/http/call.ts'
import { QueryParameters } from '../../server/http/request.ts'
import { cutBytes } from './cut-bytes.ts'

const MEMBERS_MAX = 100

type Member = readonly [field: Uint8Array, value: Uint8Array]

export async function sendFirstMembers(call: KeyCall): Promise<void> {
  const signal = call.signal()
  const parameters = new QueryParameters(call.query, ['key', 'type'])
  const key = parameters.bytes('key') ?? Buffer.alloc(0)
  const type = String(parameters.bytes('type')) as CollectionType // `members` rejects an unknown type
  const client = await call.client()
  const members = await (type === 'zset'
    ? readLowestScores(client, key, signal)
    : scanMembers(client, key, type, signal))
  const json = members.map(([field, value]) => ({ ...cutField('field', field), ...cutField('value', value) }))
  sendJson(call.response, 200, json)
}

/** A scan returns the members of a large sorted set in no order, so this asks for a range. */
async function readLowestScores(client: Client, key: Buffer, signal: AbortSignal): Promise<Member[]> {
  const command = ['ZRANGE', '0', String(MEMBERS_MAX - 1), 'WITHSCORES'] as const
  const reply = (await Client.commandsOn(client, key).read(command, { signal })) as [Buffer, number][]
  return reply.map(([name, score]) => [name, Buffer.from(String(score).replace('Infinity', 'inf'))])
}

/** Returns the members sorted by name. The items of a list have no names, and so keep their order. */
async function scanMembers(
  client: Client,
  key: Buffer,
  type: CollectionType,
  signal: AbortSignal,
): Promise<Member[]> {
  const members: Member[] = []
  for await (const { fieldBytes, value } of client.members(key, type, { pageSize: MEMBERS_MAX, signal })) {
    members.push([fieldBytes, value])
    if (members.length === MEMBERS_MAX) break
  }
  return members.sort(([a], [b]) => Buffer.compare(a, b))
}

function cutField(name: string, bytes: Uint8Array): object {
  const shown = cutBytes(bytes)
  return { ...bytesToJsonField(name, shown), [`${name}IsCut`]: shown.length < bytes.length }
}
