import type { ClientSessionRecord } from '../../chain/store/clean-store.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import { readWriteResult, writeWriteResult } from '../../protocol/codec/command-fields.ts'
import { FieldReader } from '../../protocol/codec/field-reader.ts'
import { beginPayload } from '../../protocol/codec/field-writer.ts'
import { asSeq, asSessionId, asSessionRequestNumber } from '../../protocol/ids.ts'

/** Encodes a client session for the store. */
export function encodeClientSessionRecord(record: ClientSessionRecord): Uint8Array {
  const payload = beginPayload()
  payload.count(record.session)
  payload.count(record.lastSeq)
  payload.list(record.origins, (to, { seq, origin }) => {
    to.count(seq)
    to.count(origin.requestNumber)
    to.count(origin.answeredBelow)
    writeWriteResult(to, origin.result)
  })
  if (record.owner !== NON_USER_SESSION_OWNER) payload.text(record.owner)
  return payload.end()
}

export function decodeClientSessionRecord(bytes: Uint8Array): ClientSessionRecord {
  const reader = new FieldReader(bytes)
  const session = asSessionId(reader.count())
  const lastSeq = asSeq(reader.count())
  const origins = reader.list(() => ({
    seq: asSeq(reader.count()),
    origin: {
      session,
      requestNumber: asSessionRequestNumber(reader.count()),
      answeredBelow: asSessionRequestNumber(reader.count()),
      result: readWriteResult(reader),
    },
  }))
  // The owner is stored only if it is a user.
  const owner = reader.done ? NON_USER_SESSION_OWNER : reader.text()
  reader.end()
  return { session, owner, lastSeq, origins }
}
