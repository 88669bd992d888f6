import { baseName, joinPath, syncPath } from '../files/directories.ts'
import type { FileSystem } from '../files/storage-environment.ts'
import type { WalExtentFile } from './extent.ts'
import type { ReplayEnd } from './replay.ts'
import { listSegmentNumbers, segmentFile } from './segments.ts'

/**
 * Keeps all segments of a damaged log in the directory `aside`, and leaves in the log only those that were
 * read. The caller then creates the next segment, whose header says where the readable records end.
 *
 * The kept files are hard links, which need no room on the disk. So these segments must never be written
 * again, even after a crash. To ensure that, the extent file names the next segment before anything is
 * deleted. A start after a crash then finds the log damaged again, and does not cut the damage off as a torn
 * tail.
 *
 * @returns the number of the next segment.
 */
export function salvageLog(
  files: FileSystem,
  { directory, aside }: { readonly directory: string; readonly aside: string },
  { segments, lastPosition }: ReplayEnd,
  extentFile: WalExtentFile,
): number {
  const paths = listSegmentNumbers(files, directory).map((number) => segmentFile(directory, number))
  for (const file of paths) files.link(file, joinPath(aside, baseName(file)))
  syncPath(files, aside)
  const last = segments.at(-1)
  // A killed process may have left the records that were read only in the page cache.
  if (last !== undefined) syncPath(files, last.file)
  const next = (last?.number ?? 0) + 1
  extentFile.write({
    firstSegment: segments[0]?.number ?? next,
    lastSegment: next,
    syncedPosition: lastPosition,
  })
  for (const file of paths) if (!segments.some((segment) => segment.file === file)) files.remove(file)
  syncPath(files, directory)
  return next
}
