import { defineCommand } from '../command.ts'
import { takeBackupCommand } from './backup/take.ts'
import { verifyBackupCommand } from './backup/verify.ts'

export const backupCommand = defineCommand({
  command: 'backup',
  describe: 'Copy everything into one file while the cluster serves; or check such a file',
  commands: [takeBackupCommand, verifyBackupCommand],
  examples: {
    '$0 backup /backups': 'into catenary-20300131T120000Z.backup there',
    '$0 backup verify monday.backup': 'is it whole and undamaged?',
  },
})
