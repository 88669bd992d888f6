import { StoreError } from '../../protocol/errors.ts'
import { escapeLine } from '../../protocol/escape-text.ts'
import { withoutPasswords } from './hide-passwords.ts'
import { printToStderr } from './print.ts'

const EXIT_CODE_USAGE = 2

/** Ends the process because its command line is wrong. */
export function exitWithUsageError(message: string): never {
  printToStderr(
    `${withoutPasswords(message, { isUsageError: true })}\n\nSee catenary --help, or the command with --help.`,
  )
  process.exit(EXIT_CODE_USAGE)
}

/** Ends the process with an error message. A stack trace is printed only for a bug in Catenary. */
export function exitWithError(error: Error): never {
  printToStderr(`catenary: ${explain(error)}`)
  process.exit(1)
}

function explain(
  error: Error & { code?: unknown; port?: unknown; address?: unknown; path?: unknown },
): string {
  if (error instanceof StoreError) return `${error.code}: ${escapeLine(error.message)}`
  if (error.code === 'EADDRINUSE') {
    return `port ${error.port} of ${error.address} is in use: choose another port, or stop the program that uses it`
  }
  if (error.code === 'EADDRNOTAVAIL' && 'syscall' in error && error.syscall === 'listen')
    return `${error.address} is not an address of this machine. If it is forwarded to this one, name the local address by --bind`
  if (error.code === 'EACCES') return `permission denied: ${error.path ?? error.address ?? error.message}`
  if (error.code === 'ENOSPC' || error.code === 'EDQUOT')
    return `the disk is full, so not everything was written (${error.message})`
  const isBug =
    error instanceof TypeError || error instanceof ReferenceError || error.name === 'InvariantViolation'
  return isBug ? (error.stack ?? error.message) : error.message
}
