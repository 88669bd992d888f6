import { statSync } from 'node:fs'
import { type BackupSummary, keysIn, readBackup } from '../../backup/backup-file.ts'
import { command } from '../../command.ts'
import { required } from '../../options/option-kinds.ts'
import { say, sayJson, table } from '../../output/print.ts'
import { Progress } from '../../records/progress.ts'
import { jsonOption } from '../../target/connect-store.ts'

export const verifyBackupCommand = command({
  command: 'verify <file>',
  describe: 'Read a whole backup and check every checksum; needs no cluster',
  positionals: {
    file: required('A file that `catenary backup` has written'),
  },
  options: { ...jsonOption },
  examples: {
    '$0 backup verify monday.backup': 'status 1, and where, if it is damaged',
  },
  handler: async ({ file, json }) => {
    const summary = await checkedBackup(file)
    if (json) return sayJson({ file, ...summary })
    const { head, chains, end, bytes } = summary
    say(chainsTable(chains))
    say(
      `${file} is whole: begun ${head.begunAt}, ${keysIn(chains)} keys, ${bytes} bytes, sha256 ${end.sha256}`,
    )
  },
})

/**
 * Reads a whole backup and shows the progress.
 * @throws if the backup is corrupt.
 */
export async function checkedBackup(file: string): Promise<BackupSummary> {
  const progress = new Progress('checking', statSync(file).size)
  return readBackup(file, {
    onBytes: (count) => progress.addBytes(count),
    onKeys: (count) => progress.addRecords(count),
  }).finally(progress.stop)
}

export const chainsTable = (chains: BackupSummary['chains']): string =>
  table(
    ['chain', 'copied from', 'epoch', 'seq', 'keys'],
    chains.map(({ chain, server, epoch, seq, keys }) => [chain, server, epoch, seq, keys]),
  )
