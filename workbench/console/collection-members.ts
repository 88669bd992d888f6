/** Answers `/live/members`, with which the page shows the first members of a collection, such as a set. */
import type { CollectionType } from '../../protocol/collections.ts'
import { bytesToJsonField } from '../../runtime/json-records.ts'
import { type KeyCall, sendJson } from '../../server/http/call.ts'
import { QueryParameters } from '../../server/http/request.ts'

const MEMBERS_MAX = 100
/** Longer fields and values are cut to this length. */
const BYTES_MAX = 500

export async function sendFirstMembers(call: KeyCall): Promise<void> {
  const { query, response, client } = call
  const signal = call.signal()
  const parameters = new QueryParameters(query, ['key', 'type'])
  const key = parameters.bytes('key') ?? ''
  const type = String(parameters.bytes('type')) as CollectionType // `members` rejects an unknown type
  const members: object[] = []
  const store = await client()
  for await (const { fieldBytes, value } of store.members(key, type, { pageSize: MEMBERS_MAX, signal })) {
    members.push({
      ...bytesToJsonField('field', fieldBytes.subarray(0, BYTES_MAX)),
      ...bytesToJsonField('value', value.subarray(0, BYTES_MAX)),
      isCut: Math.max(fieldBytes.length, value.length) > BYTES_MAX,
    })
    if (members.length === MEMBERS_MAX) break
  }
  sendJson(response, 200, members)
}
