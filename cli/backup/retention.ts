/** Deletes the old backups of a directory, for `catenary backup --keep`. If in doubt, it keeps a file. */

import { readdirSync, rmSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { finalNameOfDraft } from '../output/output-file.ts'
import { isWholeBackup, openBackup, readAndVerifyBackup, readBackupHeader } from './backup-file.ts'
import { DATED_BACKUP_NAME } from './backup-writer.ts'

/**
 * Keeps `keep` whole backups, counted back from `newest`, and deletes all older backups of the same cluster.
 * It also deletes the older drafts that killed commands have left. `isWholeBackup` defines *whole*.
 *
 * - A backup counts only after it has been verified, so a damaged file never displaces a good one.
 * - Backups of other clusters stay. After a disaster, a scheduled job may already back up a new, empty one.
 * - Files with a later name than `newest` are ignored, so two commands never delete each other's backups.
 *
 * @param newest - the backup that was just written. Nothing is deleted unless it is whole.
 * @param report - gets one line for each file that is deleted or cannot be read.
 * @param onVerified - runs when `newest` has proved whole, and before any older file is read or deleted.
 * @throws if `newest` is damaged, or a file cannot be deleted.
 */
export async function deleteOldBackups(
  newest: string,
  keep: number,
  { report, onVerified }: { report(text: string): void; onVerified(): Promise<void> },
): Promise<void> {
  const { head: newestHeader } = await readAndVerifyBackup(await openBackup(newest))
  if (!isWholeBackup(newestHeader)) return
  await onVerified()
  let kept = 1
  for (const path of listEarlierFiles(newest)) {
    const reportUnreadable = (error: Error) => {
      report(`${path} cannot be read, so it is neither counted nor deleted: ${error.message}`)
      return null
    }
    const header = await readBackupHeader(path).catch(reportUnreadable)
    if (header === null || header.clusterId !== newestHeader.clusterId) continue
    const isDraft = !DATED_BACKUP_NAME.test(basename(path))
    if (kept >= keep) {
      rmSync(path, { force: true })
      report(`deleted ${path}`)
    } else if (!isDraft && isWholeBackup(header)) {
      const verified = await openBackup(path).then(readAndVerifyBackup).catch(reportUnreadable)
      if (verified !== null) kept++
    }
  }
}

/** Lists the backups and drafts beside `newest` that are named after an earlier time, the latest first. */
function listEarlierFiles(newest: string): string[] {
  const directory = dirname(newest)
  return readdirSync(directory, { withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ name }) => ({ name, finalName: finalNameOfDraft(name) ?? name }))
    .filter(({ finalName }) => DATED_BACKUP_NAME.test(finalName) && finalName < basename(newest))
    .sort((a, b) => b.finalName.localeCompare(a.finalName))
    .map(({ name }) => join(directory, name))
}
