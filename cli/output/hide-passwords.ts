import { readFileSync, writeFileSync } from 'node:fs'

/** Captures the login of `scheme://user:password@host`. */
const LOGIN_IN_URL = /:\/\/([^:]*:.+)@/s
/** Captures the login of a URL, of `--option=user:password@host`, or of a bare `user:password@host`. */
const LOGIN_IN_ANY_ARGUMENT = /^(?:.*?:\/\/|--[^=]*=)?([^:]*:.+)@/s
const JOIN_TOKEN = /cat1_[\w-]+/g
/** The short name of this process on Linux, which `top` and `pgrep` use. */
const PROCESS_NAME_FILE = '/proc/self/comm'

/**
 * Replaces each `user:password` in a message with `***`. The logins are taken from the URLs on the command
 * line and in `CATENARY_` variables. They are matched literally, because a password may have any character.
 *
 * @param options.isUsageError - whether the message may quote a wrong argument. If so, a bare
 * `user:password@host` is hidden too. In other messages such a word is more likely a key, and stays visible.
 */
export function withoutPasswords(message: string, { isUsageError = false } = {}): string {
  const variables = Object.keys(process.env).filter((name) => name.startsWith('CATENARY_'))
  const given = [...process.argv.slice(2), ...variables.map((name) => process.env[name])]
  const pattern = isUsageError ? LOGIN_IN_ANY_ARGUMENT : LOGIN_IN_URL
  const logins = given.flatMap((word = '') => pattern.exec(word)?.[1] ?? [])
  // A message may also quote a login with JSON escapes.
  const spellings = logins.flatMap((login) => [login, JSON.stringify(login).slice(1, -1)])
  return spellings.reduce((text, login) => text.replaceAll(`${login}@`, '***@'), message)
}

/** Replaces a join token and the logins of URLs in the command line that `ps` shows to every account. */
export function hideSecretsInProcessList(): void {
  const line = [process.argv0, ...process.execArgv, ...process.argv.slice(1)].join(' ')
  const hidden = withoutPasswords(line).replace(JOIN_TOKEN, '***')
  if (hidden === line) return
  let name = ''
  try {
    name = readFileSync(PROCESS_NAME_FILE, 'utf8').trim()
  } catch {
    // This system has no such file.
  }
  process.title = hidden
  try {
    if (name !== '') writeFileSync(PROCESS_NAME_FILE, name) // the title has replaced the name, too
  } catch {
    // The process keeps the beginning of its title as its name.
  }
}
