import { formatCount } from '../../../runtime/number-text.ts'
import type { BackupBlock, BackupHeader } from '../../../server/data/backup/format.ts'
import {
  type BackupInput,
  type BackupSummary,
  countBackupKeys,
  describeBackupWarnings,
  describeMissingParts,
  openBackup,
  readAndVerifyBackup,
} from '../../backup/backup-file.ts'
import { defineCommand } from '../../command.ts'
import { jsonOption } from '../../connection/connect-store.ts'
import { flagOption, requiredStringOption } from '../../options/option-kinds.ts'
import { EXIT_INCOMPLETE } from '../../output/exit-status.ts'
import { formatTable, printJson, printToStderr, printToStdout } from '../../output/print.ts'
import { ProgressIndicator } from '../../records/progress.ts'

export const allowIncompleteOption = {
  'allow-incomplete': flagOption(
    `End with status 0, and not ${EXIT_INCOMPLETE}, if users or znodes are missing`,
  ),
} as const

export const verifyBackupCommand = defineCommand({
  command: 'verify <file>',
  describe: 'Read a backup to its end and check every checksum; needs no cluster',
  positionals: {
    file: requiredStringOption('A file that `catenary backup` has written, or - for standard input'),
  },
  options: { ...allowIncompleteOption, ...jsonOption },
  examples: {
    '$0 backup verify monday.backup': 'if it is damaged, says where and exits with status 1',
    'gunzip < monday.gz | $0 backup verify -': 'reads a pipe',
  },
  handler: async (args) => {
    const backup = await openBackup(args.file)
    const summary = await verifyWithProgress(backup)
    const { head: header, chains, end, bytes } = summary
    if (args.json) printJson({ file: args.file, ...summary })
    else {
      printToStdout(formatBackupChainTable(chains))
      printToStdout(
        `${backup.name} is intact: started ${header.begunAt}, ${formatCount(countBackupKeys(chains), 'key')}, ${bytes} bytes, sha256 ${end.sha256}`,
      )
    }
    warnAndSetExitCodeIfNotWhole(header, args['allow-incomplete'])
  },
})

/**
 * Says why a backup is not whole, if it is not, and sets the exit status.
 * @param allowIncomplete - accepts missing users and znodes, but not warnings about the keys.
 */
export function warnAndSetExitCodeIfNotWhole(header: BackupHeader, allowIncomplete: boolean): void {
  const warnings = describeBackupWarnings(header)
  for (const warning of warnings) printToStderr(`catenary: the backup ${warning}`)
  if (warnings.length > 0) process.exitCode = EXIT_INCOMPLETE
  const missing = describeMissingParts(header)
  if (missing === null) return
  const advice = allowIncomplete || warnings.length > 0 ? '' : '. --allow-incomplete accepts that'
  printToStderr(`catenary: the backup ${missing}${advice}`)
  if (!allowIncomplete) process.exitCode = EXIT_INCOMPLETE
}

/**
 * Verifies a backup and shows the progress.
 * @throws if the backup is damaged.
 */
export function verifyWithProgress(
  backup: BackupInput,
  onBlock: (block: BackupBlock) => Promise<void> = async () => {},
): Promise<BackupSummary> {
  const progress = new ProgressIndicator('checking', backup.bytes)
  return readAndVerifyBackup(backup, {
    onBytes: (count) => progress.addBytes(count),
    onKeys: (count) => progress.addRecords(count),
    onBlock,
  }).finally(progress.stop)
}

export const formatBackupChainTable = (chains: BackupSummary['chains']): string =>
  formatTable(
    ['chain', 'copied from', 'epoch', 'seq', 'keys'],
    chains.map(({ chain, server, epoch, seq, keys, isStale }) => [
      chain,
      isStale ? `${server} (stale)` : server,
      epoch,
      seq,
      keys,
    ]),
  )
