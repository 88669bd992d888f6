import { defineCommand } from '../command.ts'
import { takeBackupCommand } from './backup/take.ts'
import { verifyBackupCommand } from './backup/verify.ts'

export const backupCommand = defineCommand({
  command: 'backup',
  describe: 'Back up a running cluster into one file, or check such a file',
  commands: [takeBackupCommand, verifyBackupCommand],
  examples: {
    '$0 backup /backups': 'writes catenary-20300131T120000Z.backup in that directory',
    '$0 backup verify monday.backup': 'checks that it is complete and undamaged',
  },
})
