import { expect, test } from 'vitest'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import { beginPayload } from '../../protocol/codec/field-writer.ts'
import { decodeClientSessionRecord } from '../../storage/lmdb/session-codec.ts'

test('a session that was stored before sessions had owners belongs to no user', () => {
  // The old layout has the session id, the last seq and the list of origins, and no owner.
  const old = beginPayload()
  old.count(7)
  old.count(9)
  old.list([], () => {})
  expect(decodeClientSessionRecord(old.end())).toEqual({
    session: 7,
    owner: NON_USER_SESSION_OWNER,
    lastSeq: 9,
    origins: [],
  })
})
