import { expect, test } from 'vitest'
import { OPERATOR_SESSION_OWNER } from '../../../protocol/access.ts'
import { beginPayload } from '../../../protocol/codec/field-writer.ts'
import { decodeSession } from '../../../server/storage/lmdb/session-codec.ts'

test('a session that was stored before sessions had owners belongs to the operators', () => {
  const old = beginPayload()
  old.count(7)
  old.count(9)
  old.list([], () => {})
  expect(decodeSession(old.end())).toEqual({
    session: 7,
    owner: OPERATOR_SESSION_OWNER,
    lastSeq: 9,
    origins: [],
  })
})
