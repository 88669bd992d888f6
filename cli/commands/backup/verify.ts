import type { BackupBlock, BackupHeader } from '../../../server/backup/format.ts'
import {
  type BackupInput,
  type BackupSummary,
  countBackupKeys,
  describeMissingParts,
  openBackup,
  readAndVerifyBackup,
} from '../../backup/backup-file.ts'
import { defineCommand } from '../../command.ts'
import { flagOption, requiredStringOption } from '../../options/option-kinds.ts'
import { formatTable, printJson, printToStderr, printToStdout } from '../../output/print.ts'
import { ProgressIndicator } from '../../records/progress.ts'
import { jsonOption } from '../../target/connect-store.ts'

/** The exit status for a backup that has all keys, but lacks users or znodes. */
const INCOMPLETE = 3

export const allowIncompleteOption = {
  'allow-incomplete': flagOption(`End with status 0, and not ${INCOMPLETE}, if users or znodes are missing`),
} as const

export const verifyBackupCommand = defineCommand({
  command: 'verify <file>',
  describe: 'Read a whole backup and check every checksum; needs no cluster',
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
    const { head, chains, end, bytes } = summary
    if (args.json) printJson({ file: args.file, ...summary })
    else {
      printToStdout(formatBackupChainTable(chains))
      printToStdout(
        `${backup.name} is intact: started ${head.begunAt}, ${countBackupKeys(chains)} keys, ${bytes} bytes, sha256 ${end.sha256}`,
      )
    }
    reportMissingParts(head, args['allow-incomplete'])
  },
})

/** Says what a backup lacks, if anything, and sets the exit status. */
export function reportMissingParts(head: BackupHeader, isAllowed: boolean): void {
  const missing = describeMissingParts(head)
  if (missing === null) return
  printToStderr(`catenary: the backup ${missing}${isAllowed ? '' : '. --allow-incomplete accepts that'}`)
  if (!isAllowed) process.exitCode = INCOMPLETE
}

/**
 * Reads a whole backup and shows the progress.
 * @throws if the backup is corrupt.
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
    chains.map(({ chain, server, epoch, seq, keys }) => [chain, server, epoch, seq, keys]),
  )
