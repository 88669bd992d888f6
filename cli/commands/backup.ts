import { defineCommand } from '../command.ts'
import { takeBackupCommand } from './backup/take.ts'
import { verifyBackupCommand } from './backup/verify.ts'

export const backupCommand = defineCommand({
  command: 'backup',
  describe: 'Back up a cluster into one file, or check such a file',
  commands: [takeBackupCommand, verifyBackupCommand],
  examples: {
    '$0 backup /backups': 'writes a file such as /backups/catenary-20300131T120000Z.backup',
    '$0 backup verify monday.backup': 'checks that the file is complete and undamaged',
  },
})
