import { statSync } from 'node:fs'
import { type BackupSummary, countBackupKeys, readAndVerifyBackup } from '../../backup/backup-file.ts'
import { defineCommand } from '../../command.ts'
import { requiredStringOption } from '../../options/option-kinds.ts'
import { formatTable, printJson, printToStdout } from '../../output/print.ts'
import { ProgressIndicator } from '../../records/progress.ts'
import { jsonOption } from '../../target/connect-store.ts'

export const verifyBackupCommand = defineCommand({
  command: 'verify <file>',
  describe: 'Read a whole backup and check every checksum; needs no cluster',
  positionals: {
    file: requiredStringOption('A file that `catenary backup` has written'),
  },
  options: { ...jsonOption },
  examples: {
    '$0 backup verify monday.backup': 'if it is damaged, says where and exits with status 1',
  },
  handler: async ({ file, json }) => {
    const summary = await verifyBackupFile(file)
    if (json) return printJson({ file, ...summary })
    const { head, chains, end, bytes } = summary
    printToStdout(formatBackupChainTable(chains))
    printToStdout(
      `${file} is intact: started ${head.begunAt}, ${countBackupKeys(chains)} keys, ${bytes} bytes, sha256 ${end.sha256}`,
    )
  },
})

/**
 * Reads a whole backup and shows the progress.
 * @throws if the backup is corrupt.
 */
export async function verifyBackupFile(file: string): Promise<BackupSummary> {
  const progress = new ProgressIndicator('checking', statSync(file).size)
  return readAndVerifyBackup(file, {
    onBytes: (count) => progress.addBytes(count),
    onKeys: (count) => progress.addRecords(count),
  }).finally(progress.stop)
}

export const formatBackupChainTable = (chains: BackupSummary['chains']): string =>
  formatTable(
    ['chain', 'copied from', 'epoch', 'seq', 'keys'],
    chains.map(({ chain, server, epoch, seq, keys }) => [chain, server, epoch, seq, keys]),
  )
