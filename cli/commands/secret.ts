import { fchmodSync, fstatSync } from 'node:fs'
import { generateSecret } from '../../runtime/security/secret.ts'
import { defineCommand } from '../command.ts'
import { isStandardOutput, writeOutputFile } from '../output/output-file.ts'
import { printToStdout } from '../output/print.ts'

/** The file mode that lets only the owner read and write. */
const OWNER_ONLY_MODE = 0o600

export const secretCommand = defineCommand({
  command: 'secret [file]',
  describe: 'Make a secret for a cluster, or a password',
  positionals: {
    file: {
      type: 'string',
      describe: 'New file that only you may read. An existing file is never replaced',
      defaultDescription: 'standard output',
    },
  },
  examples: {
    '$0 secret cluster.secret': 'for the --secret-file of every process',
    '$0 secret app.password': 'for the --password-file of a user',
  },
  epilogue:
    'Coordinators, data servers and managers of one cluster share it. Anyone who has it can do everything.',
  handler: ({ file }) => {
    const secret = generateSecret()
    if (file === undefined || isStandardOutput(file)) print(secret)
    else
      writeOutputFile(file, `${secret}\n`, {
        content: 'the secret',
        refuseExisting: { advice: 'it may be in use, so name a new file' },
      })
  },
})

/** Prints the secret. If the shell has redirected the output to a file, that file is made private first. */
function print(secret: string): void {
  if (fstatSync(process.stdout.fd).isFile()) fchmodSync(process.stdout.fd, OWNER_ONLY_MODE)
  printToStdout(secret)
}
