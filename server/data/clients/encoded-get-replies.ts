import { TABLE_VALUE_BYTES_MAX } from '../../../chain/store/byte-table/table-record.ts'
import { hasRoleOnPrefix, type Principal } from '../../../protocol/access.ts'
import { writeVersionedValue } from '../../../protocol/codec/command-fields.ts'
import type { EncodedGets } from '../../../protocol/codec/encoded-gets.ts'
import { FieldWriter } from '../../../protocol/codec/field-writer.ts'
import { PAYLOAD_KIND } from '../../../protocol/codec/payloads.ts'
import type { ChainId, Key, Version } from '../../../protocol/ids.ts'
import { keyAsString } from '../../../protocol/key-bytes.ts'
import { KEY_COST_BYTES_MIN } from '../../../protocol/limits.ts'
import type { ClientActivity } from '../activity/activity.ts'
import type { NativeActivity } from '../activity/native-activity.ts'
import type { HostedReplicas } from '../hosting/hosted-replicas.ts'
import type { FastReadPath } from '../hosting/replica-host.ts'
import type { OutgoingMessageBatcher } from '../network/outgoing.ts'
import { type ListenerTimes, STRONG_GET } from './listener-times.ts'

/**
 * `answer` returns once its replies have this size, or it has done this much work, so that the caller can
 * check its time slice. A key from the table is one unit of work.
 */
const STEP = { replyBytes: 256 * 1024, units: 1024, unitsPerMiss: 64 }
const EXPECTED_GROWTH = 1.25
/** A list with a larger reply takes the usual path. */
const LIST_REPLY_BYTES_MAX = 1024 * 1024

interface DataServerForEncodedGets {
  readonly outgoing: Pick<OutgoingMessageBatcher, 'encodedToClient'>
  readonly replicas: Pick<HostedReplicas, 'get'>
  readonly activity: Pick<ClientActivity, 'window'>
}

/** The fast path of the native protocol. A key that its table has stays bytes, from the request to the reply. */
export class EncodedGetReplies {
  readonly #server: DataServerForEncodedGets
  readonly #times: ListenerTimes
  readonly #activity: NativeActivity
  readonly #to = new FieldWriter()
  #units = 0
  /** The likely size of the next step's replies, which saves copying them while they grow. */
  #expectedBytes = 0

  constructor(server: DataServerForEncodedGets, times: ListenerTimes, activity: NativeActivity) {
    this.#server = server
    this.#times = times
    this.#activity = activity
  }

  /**
   * Answers some of the next requests.
   * @returns false if the next request must take the usual path.
   */
  answer(client: string, principal: Principal, gets: EncodedGets): boolean {
    const to = this.#to
    to.begin(this.#expectedBytes)
    to.byte(PAYLOAD_KIND.server)
    this.#units = 0
    let chain: ChainId | undefined
    let fastPath: FastReadPath | undefined
    let commit: Version | undefined
    let isAnswered = true
    let singleCount = 0
    while (isAnswered && !gets.isDone && this.#units < STEP.units && to.length < STEP.replyBytes) {
      gets.beginNext()
      if (gets.chain !== chain) {
        chain = gets.chain
        fastPath = this.#server.replicas.get(chain)?.fastPath
        commit = fastPath?.version
      }
      const replyAt = to.length
      if (commit !== undefined) gets.beginReply(to, commit)
      isAnswered =
        commit !== undefined && fastPath !== undefined && this.#writeValues(client, principal, gets, fastPath)
      if (!isAnswered) to.rewind(replyAt)
      else if (gets.keyCount === 1) singleCount++
    }
    this.#activity.onFastReads(client, singleCount)
    this.#expectedBytes = Math.min(STEP.replyBytes, EXPECTED_GROWTH * to.length) + TABLE_VALUE_BYTES_MAX
    const replies = to.end()
    if (replies.length > 1) this.#server.outgoing.encodedToClient(client, replies)
    return isAnswered
  }

  /**
   * Writes the values of the next request, and takes it. Nothing commits between the lookups, so the values
   * are one snapshot.
   *
   * @returns false if any key must take the usual path, or if the request or its reply is too large.
   */
  #writeValues(client: string, principal: Principal, gets: EncodedGets, fastPath: FastReadPath): boolean {
    const to = this.#to
    const { keyCount } = gets
    const { commandKeyBytesMax, readBytesMax } = fastPath.limits
    const lengthMax = to.length + Math.min(readBytesMax, keyCount === 1 ? Infinity : LIST_REPLY_BYTES_MAX)
    // A list is timed under its first key. `catenary top` needs all keys.
    const namedCount = this.#server.activity.window === null ? Number(keyCount > 1) : keyCount
    const namedKeys: Key[] | null = namedCount > 0 ? [] : null
    let keyCostBytes = 0
    for (let i = 0; i < keyCount; i++) {
      const key = gets.nextKey()
      keyCostBytes += Math.max(key.length, KEY_COST_BYTES_MIN)
      // Mutant: native-get-without-grant
      if (!hasRoleOnPrefix(principal, 'read', key)) return false
      const record = fastPath.find(key)
      if (record === null) writeVersionedValue(to, null)
      else if (record !== undefined) to.copyRange(record.view, record.replyAt, record.replyEnd)
      else {
        const found = fastPath.read(keyAsString(key))
        // Mutant: fast-read-of-unchecked-list
        if (found === undefined) return false
        writeVersionedValue(to, found ?? null)
        this.#units += STEP.unitsPerMiss
      }
      if (keyCostBytes > commandKeyBytesMax || to.length > lengthMax) return false
      if (i < namedCount) namedKeys?.push(keyAsString(key))
    }
    if (keyCount === 0) return false
    gets.endNext()
    this.#units += keyCount
    fastPath.onAnswered()
    this.#times.answered(STRONG_GET, this.#times.timestamp)
    if (namedKeys !== null) this.#activity.onFastReadOfKeys(client, namedKeys, keyCount)
    return true
  }
}
