/** Checks which files `backup --keep` deletes, and which time a backup records. */
import { mkdtempSync, readdirSync, renameSync, rmSync, statSync, truncateSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { BackupWriter, resolveBackupPath } from '../../cli/backup/backup-writer.ts'
import { chooseLastBackupTime } from '../../cli/backup/last-backup.ts'
import { deleteOldBackups } from '../../cli/backup/retention.ts'
import { BACKUP_FORMAT_VERSION, type BackupHeader } from '../../server/data/backup/format.ts'

let directory = ''
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'catenary-retention-'))
})
afterEach(() => rmSync(directory, { recursive: true }))

// Each backup is identified by its day in January 2030.
const january = (day: number) => Date.UTC(2030, 0, day)
const pathOn = (day: number) => resolveBackupPath(directory, new Date(january(day)))
const nameOn = (day: number) => basename(pathOn(day))
const headerOn = (day: number) => ({ clusterId: 'ours', begunAt: new Date(january(day)).toISOString() })
const filesLeft = () => readdirSync(directory).sort()
const cutLastByte = (day: number) => truncateSync(pathOn(day), statSync(pathOn(day)).size - 1)
/** Runs `--keep 2` after the backup of this day. The command records that backup in `onVerified`. */
const keepTwoAfter = (day: number, onVerified = async () => {}) =>
  deleteOldBackups(pathOn(day), 2, { report: () => {}, onVerified })

/**
 * Writes a backup on each of these days. By default they are whole: they hold all current data. The field
 * `znodes` counts the znodes; a header without it belongs to a backup of only the keys.
 */
async function backUpOn(days: readonly number[], fields: Partial<BackupHeader> = { znodes: 0 }) {
  for (const day of days) {
    const writer = new BackupWriter(pathOn(day))
    writer.begin({ format: BACKUP_FORMAT_VERSION, chains: [], ...headerOn(day), ...fields })
    await writer.finish()
    writer.close()
  }
}

const NOT_WHOLE: Record<string, Partial<BackupHeader>> = {
  'is stale': { znodes: 0, isStale: true },
  'has only keys': {},
  'lacks a znode': { znodes: 0, znodesLeftOut: 1 },
  'was taken during a restore': {
    znodes: 0,
    unfinishedRestores: [{ backup: 'b', takenAt: headerOn(1).begunAt, part: { type: 'keys', prefix: null } }],
  },
}

describe('the retention', () => {
  test.each(Object.entries(NOT_WHOLE))('does not count a backup that %s', async (_, fields) => {
    await backUpOn([1, 2, 3])
    await backUpOn([4], fields)
    // Nothing is deleted after a backup that is not whole.
    await keepTwoAfter(4)
    expect(filesLeft()).toEqual([1, 2, 3, 4].map(nameOn))

    await backUpOn([5])
    await keepTwoAfter(5)
    // The two backups that count are 3 and 5. Backup 4 stays until it is older than both that count.
    expect(filesLeft()).toEqual([3, 4, 5].map(nameOn))

    await backUpOn([6])
    await keepTwoAfter(6)
    expect(filesLeft()).toEqual([5, 6].map(nameOn))
  })

  test('does not count a damaged backup', async () => {
    await backUpOn([1, 2, 3, 4])
    cutLastByte(3)
    await keepTwoAfter(4)
    // The two backups that count are 2 and 4.
    expect(filesLeft()).toEqual([2, 3, 4].map(nameOn))
  })

  test('leaves other clusters, other names and later dates alone', async () => {
    await backUpOn([1], { znodes: 0, clusterId: 'theirs' })
    await backUpOn([2, 3, 4, 5, 30, 31])
    renameSync(pathOn(2), join(directory, 'before-upgrade.backup'))
    await keepTwoAfter(5)
    // Only backup 3 is deleted: 1 is of another cluster, 2 is renamed, and 30 and 31 are later than 5.
    expect(filesLeft()).toEqual(['before-upgrade.backup', ...[1, 4, 5, 30, 31].map(nameOn)])
  })

  test('deletes the old draft of a killed command, and counts no draft', async () => {
    // A draft is the file that a backup is written to before it gets its final name.
    const draftOn = (day: number) => `.${nameOn(day)}.${process.pid}.partial`
    await backUpOn([1, 2, 3, 4])
    for (const day of [1, 3]) renameSync(pathOn(day), join(directory, draftOn(day)))
    await keepTwoAfter(4)
    // The two backups that count are 2 and 4. Only the draft that is older than both is deleted.
    expect(filesLeft()).toEqual([draftOn(3), nameOn(2), nameOn(4)])
  })

  test('records the new backup before it deletes a file', async () => {
    await backUpOn([1, 2, 3])
    let filesAtRecord: string[] = []
    await keepTwoAfter(3, async () => {
      filesAtRecord = filesLeft()
    })
    expect(filesAtRecord).toEqual([1, 2, 3].map(nameOn))
    expect(filesLeft()).toEqual([2, 3].map(nameOn))
  })

  test('neither records the new backup nor deletes a file if that backup cannot be read back', async () => {
    await backUpOn([1, 2, 3])
    cutLastByte(3)
    const record = vi.fn(async () => {})
    await expect(keepTwoAfter(3, record)).rejects.toThrow('incomplete')
    expect(record).not.toHaveBeenCalled()
    expect(filesLeft()).toEqual([1, 2, 3].map(nameOn))
  })
})

describe('the time of the last backup', () => {
  // The numbers are days. `recorded` is the cluster's time so far, and `begun` the new backup's start.
  test.each([
    { title: 'advances', recorded: 1, begun: 2, today: 4, expected: 2 },
    { title: 'is not set back by a slow backup', recorded: 3, begun: 2, today: 4, expected: 3 },
    { title: 'is corrected if it is in the future', recorded: 31, begun: 2, today: 4, expected: 2 },
  ])('$title', ({ recorded, begun, today, expected }) => {
    const options = { clusterId: 'ours', lastBackupAtWallMs: january(recorded) }
    expect(chooseLastBackupTime(options, headerOn(begun), january(today))).toBe(january(expected))
  })

  test('is not recorded in another cluster', () => {
    expect(() => chooseLastBackupTime({ clusterId: 'new' }, headerOn(1), january(2))).toThrow(
      'another cluster',
    )
  })
})
