/** Captures the login of `scheme://user:password@host`. */
const LOGIN_IN_URL = /:\/\/([^:]*:.+)@/s
/** Captures the login of a URL, of `--option=user:password@host`, or of a bare `user:password@host`. */
const LOGIN_IN_ANY_ARGUMENT = /^(?:.*?:\/\/|--[^=]*=)?([^:]*:.+)@/s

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
