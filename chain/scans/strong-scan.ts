import type { ReadCommand } from '../../protocol/commands.ts'
import type { Seq } from '../../protocol/ids.ts'
import type { Answerable, Outbox } from '../events.ts'
import { awaitsVerdict, pageUpToExpired } from '../expiry/expiry-reads.ts'
import { ownKeyCount, ownKeys } from '../slots/slot-owner.ts'
import type { Replica } from '../state.ts'
import { pageOf, SKIPPED_MAX } from './newest-page.ts'

/** Answers a scan with one page of the clean store, whose commit point is `at`. */
export function answerScan(
  replica: Replica,
  read: Answerable,
  { prefix, after, limit }: Extract<ReadCommand, { type: 'scan' }>,
  at: Seq,
  out: Outbox,
): void {
  const page = pageOf(replica.store, {
    prefix,
    after,
    limit,
    bytesMax: replica.limits.pageBytesMax,
    isOwn: ownKeys(replica),
    skippedMax: SKIPPED_MAX,
  })
  const { items, more } = pageUpToExpired(replica, read, page)
  if (awaitsVerdict(replica, read, items)) return
  const keyCount = prefix === '' ? ownKeyCount(replica) : null
  out.reply(read.request, {
    type: 'page',
    keys: items.map((item) => item.key),
    values: items,
    more,
    committed: true,
    at,
    ...(page.skippedTo !== undefined && { skippedTo: page.skippedTo }),
    ...(keyCount !== null && { keyCount }),
  })
}
