/**
 * Reads passwords from a file, standard input or the keyboard. They are never arguments, because other users
 * of the machine can see a command line.
 */

import { buffer } from 'node:stream/consumers'
import { decodeUserText } from '../../protocol/user-text.ts'
import { readFileNamedByOption, UsageError } from './parse-values.ts'

export const passwordFileOption = {
  'password-file': {
    type: 'string',
    requiresArg: true,
    describe: 'File with the password; - is standard input',
    defaultDescription: 'asked on the terminal',
  },
} as const

const PASSWORD_CHARACTERS_MAX = 256

/**
 * Reads the password that a user is to get, and checks that it is valid.
 * @param options.file - the file with the password, `-` for standard input, or null to prompt for it twice.
 */
export async function readNewPassword(options: {
  readonly user: string
  readonly file: string | null
}): Promise<string> {
  const { user, file } = options
  if (file === null) return requireValidPassword(await askTwice(user), 'the password')
  const source = file === '-' ? 'standard input' : `--password-file ${file}`
  const content =
    file === '-'
      ? decodeUserText(await buffer(process.stdin))
      : readFileNamedByOption('--password-file', file)
  const password = requireValidPassword(withoutLineEnd(content), source)
  // On Windows, `echo secret > file` writes the space, too.
  if (password !== password.trim())
    throw new UsageError(`${source} has a space before or after the password: remove it`)
  return password
}

function requireValidPassword(password: string, source: string): string {
  if (password === '') throw new UsageError(`${source} is empty: a password has at least one character`)
  if (/[\r\n]/.test(password))
    throw new UsageError(`${source} has several lines: a password must be a single line`)
  if (password.length > PASSWORD_CHARACTERS_MAX)
    throw new UsageError(
      `${source} is too long: a password has at most ${PASSWORD_CHARACTERS_MAX} characters`,
    )
  return password
}

/** Removes the line breaks with which an editor or `echo` ends a file. */
export const withoutLineEnd = (content: string): string => content.replace(/[\r\n]+$/, '')

/**
 * Asks for a user's password on the terminal.
 * @throws {UsageError} if there is no terminal.
 */
export function askPassword(user: string): Promise<string> {
  if (!process.stdin.isTTY)
    throw new UsageError(
      'there is no terminal to ask for the password: give --password-file FILE, or - for standard input',
    )
  return promptWithoutEcho(`Password of ${user}: `)
}

async function askTwice(user: string): Promise<string> {
  const password = await askPassword(user)
  if ((await promptWithoutEcho('Repeat the password: ')) !== password)
    throw new UsageError('the passwords do not match: try again')
  return password
}

const CTRL_C = '\x03'
const CTRL_D = '\x04'
const BACKSPACE = '\b'
const DELETE = '\x7f'

/** Asks for a password and does not show what is typed. */
function promptWithoutEcho(prompt: string): Promise<string> {
  const { stdin, stderr } = process
  stderr.write(prompt)
  stdin.setRawMode(true)
  stdin.setEncoding('utf8')
  return new Promise((resolve, reject) => {
    let typed = ''
    const endPrompt = (resolveOrReject: () => void) => {
      stdin.off('data', onData)
      stdin.setRawMode(false)
      stdin.pause()
      stderr.write('\n')
      resolveOrReject()
    }
    const onData = (chunk: string) => {
      for (const char of chunk) {
        if (char === '\r' || char === '\n') return endPrompt(() => resolve(typed))
        if (char === CTRL_C || char === CTRL_D)
          return endPrompt(() => reject(new UsageError('cancelled: nothing was changed')))
        typed = char === BACKSPACE || char === DELETE ? [...typed].slice(0, -1).join('') : typed + char
      }
    }
    stdin.on('data', onData)
    stdin.resume()
  })
}
