/** Describes the file and the scrub of a replica's store, for the server's status. */
import type { ServerId } from '../../../protocol/ids.ts'
import { type ScrubProgress, winnersOf } from '../../../protocol/scrub.ts'
import type { ScrubStatus, StoreFileStatus } from '../../../protocol/status.ts'
import type { DeferredStore } from '../../../storage/deferred-store.ts'
import type { CompactableFile } from '../../../storage/durable-store.ts'

export function storeFileStatus({
  size: { fileBytes, usedBytes },
  compactions,
}: CompactableFile): StoreFileStatus {
  const freeBytes = fileBytes - usedBytes
  return {
    bytes: fileBytes,
    freeBytes,
    freeShare: freeBytes / Math.max(fileBytes, 1),
    compactions: compactions.count,
    compactedShare: compactions.share,
    compactionProblem: compactions.problem,
  }
}

/** Describes the running or last scrub of a store. Returns null if the store knows of none. */
export function scrubStatus({ scrubProgress, rowCount, file }: DeferredStore): ScrubStatus | null {
  if (scrubProgress === undefined) return null
  const { cursor, differences, order, isRunning, rows, beganAtWallMs, endedAtWallMs } = scrubProgress
  const { refusedRanges = [] } = scrubProgress
  const majority = findCommonMajority(scrubProgress)
  const device = file?.deviceScrub.progressIn(scrubProgress)
  const rowShare = cursor?.table === 'items' ? rows / Math.max(rowCount, 1) : 1
  // A scrub also reads the whole file from the device. It counts as running until that read has ended.
  const runningRead = device?.isRunning ? device : null
  const deviceShare =
    runningRead === null ? 1 : runningRead.readBytes / Math.max(file?.size.fileBytes ?? 0, 1)
  return {
    order,
    isRunning: isRunning || runningRead !== null,
    ...(device && { deviceBytes: device.readBytes }),
    rows,
    beganAtWallMs,
    endedAtWallMs: Math.min(endedAtWallMs, runningRead?.endedAtWallMs ?? Infinity),
    share: Math.min(1, rowShare, deviceShare),
    differences: [
      ...differences.map(({ text }) => text),
      ...refusedRanges.map(
        ({ witnesses }) => `a range of keys waits for a scrub of ${witnesses.join(' and ')}`,
      ),
    ],
    ...(refusedRanges.length > 0 && { refusedRanges: refusedRanges.length }),
    ...(majority.length > 0 && { majority }),
  }
}

/** Returns the members that belong to a provisional majority in every key and range that differs. */
function findCommonMajority({ differences, refusedRanges = [] }: ScrubProgress): ServerId[] {
  const findings = [...differences.filter(({ table }) => table === 'items'), ...refusedRanges]
  const [first = [], ...others] = findings.map((finding) => (finding.majority ? winnersOf(finding) : []))
  return first.filter((member) => others.every((winners) => winners.includes(member)))
}
