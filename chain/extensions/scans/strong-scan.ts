import type { ReadCommand } from '../../../protocol/commands.ts'
import { stampOfEpoch } from '../../../protocol/history.ts'
import type { Version } from '../../../protocol/ids.ts'
import type { CleanStoreRead, ReplicaOutbox } from '../../events.ts'
import { distrustedStoreFailure, isUnfitToCopy } from '../../recovery/damage.ts'
import type { Replica } from '../../state.ts'
import { cutPageAtExpiredKey, holdReadIfKeyExpired } from '../expiry/expiry-reads.ts'
import { countOwnedKeys, ownedKeyFilter } from '../slots/slot-owner.ts'
import { SCAN_SKIPPED_KEYS_MAX, scanVisibleKeys } from './visible-keys.ts'

/**
 * Answers a scan with one page of the clean store. If the page has an expired key, the read waits for its
 * deletion instead. A read that has already waited once gets the keys before it, if there are any.
 *
 * @param at - the commit point, as a version.
 */
export function answerScan(
  replica: Replica,
  read: CleanStoreRead,
  { prefix, after, limit, keysOnly }: Extract<ReadCommand, { type: 'scan' }>,
  at: Version,
  out: ReplicaOutbox,
): void {
  // A mirror begins with such a scan, and a backup, too.
  if (isUnfitToCopy(replica)) return out.reply(read.request, distrustedStoreFailure(replica))
  const page = scanVisibleKeys(replica.store, {
    prefix,
    after,
    limit,
    bytesMax: replica.limits.pageBytesMax,
    keysOnly: keysOnly === true,
    leftOutBytesMax: replica.limits.pageBytesMax,
    isOwn: ownedKeyFilter(replica),
    skippedMax: SCAN_SKIPPED_KEYS_MAX,
  })
  const { items, more } = cutPageAtExpiredKey(replica, read, page)
  if (holdReadIfKeyExpired(replica, read, items)) return
  const keyCount = prefix === '' ? countOwnedKeys(replica) : null
  const { config, log } = replica
  out.reply(read.request, {
    type: 'page',
    keys: items.map((item) => item.key),
    values: items,
    more,
    committed: true,
    at,
    ...(page.skippedTo !== undefined && { skippedTo: page.skippedTo }),
    ...(keyCount !== null && { keyCount }),
    ...(config?.histories !== undefined && { stamp: stampOfEpoch(config, log.commit.epoch) }),
  })
}
