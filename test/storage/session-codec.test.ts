import { expect, test } from 'vitest'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import { beginPayload } from '../../protocol/codec/field-writer.ts'
import { decodeClientSessionRecord } from '../../storage/lmdb/session-codec.ts'

test('a session that was stored before sessions had owners belongs to no user', () => {
  // The old layout has the session id, the last seq and the list of origins, and no owner.
  const [session, lastSeq] = [7, 9]
  const old = beginPayload()
  old.count(session)
  old.count(lastSeq)
  old.list([], () => {})
  expect(decodeClientSessionRecord(old.end())).toEqual({
    session,
    owner: NON_USER_SESSION_OWNER,
    lastSeq,
    origins: [],
  })
})
