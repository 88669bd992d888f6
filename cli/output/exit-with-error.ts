import { StoreError } from '../../protocol/errors.ts'
import { escapeLine } from '../../protocol/escape-text.ts'
import { InvariantViolation } from '../../protocol/invariants.ts'
import { EXIT_CODE_NO, exitCodeOfFailure } from './exit-status.ts'
import { withoutPasswords } from './hide-passwords.ts'
import { printToStderr } from './print.ts'

const EXIT_CODE_USAGE = 2
/** The errors with which the coordinators say that a znode is absent, or that a condition does not hold. */
const CODES_OF_NO: readonly unknown[] = ['NO_NODE', 'NODE_EXISTS', 'BAD_VERSION', 'NOT_EMPTY']

/** Ends the process because its command line is wrong. */
export function exitWithUsageError(message: string): never {
  printToStderr(
    `${withoutPasswords(message, { isUsageError: true })}\n\nSee catenary --help, or the command with --help.`,
  )
  process.exit(EXIT_CODE_USAGE)
}

/** Ends the process with an error message. A stack trace is printed only for a bug in Catenary. */
export function exitWithError(error: Error): never {
  printToStderr(`catenary: ${describeError(error)}`)
  const { code } = (error.cause ?? error) as MaybeSystemError
  process.exit(CODES_OF_NO.includes(code) ? EXIT_CODE_NO : exitCodeOfFailure())
}

/** An error with the fields that Node.js adds when a system call fails. Other errors lack them. */
type MaybeSystemError = Error & Partial<Record<'code' | 'syscall' | 'port' | 'address' | 'path', unknown>>

function describeError(error: MaybeSystemError): string {
  if (error instanceof StoreError) return `${error.code}: ${escapeLine(error.message)}`
  if (error.code === 'EADDRINUSE') {
    return `port ${error.port} of ${error.address} is in use: choose another port, or stop the program that uses it`
  }
  if (error.code === 'EADDRNOTAVAIL' && error.syscall === 'listen')
    return `${error.address} is not an address of this machine. If it is forwarded to this machine, give the local address with --bind`
  if (error.code === 'EACCES') return `permission denied: ${error.path ?? error.address ?? error.message}`
  if (error.code === 'ENOSPC' || error.code === 'EDQUOT')
    return `the disk is full, so not everything was written (${error.message})`
  const isBug =
    error instanceof TypeError || error instanceof ReferenceError || error instanceof InvariantViolation
  return isBug ? (error.stack ?? error.message) : error.message
}
