/**
 * Hides in a message the logins of all URLs that this command was given, wherever they were given. They are
 * looked for as they are, because a password may have any character.
 *
 * @param isUsage - whether the message may quote a wrong argument. Then `user:password@host` counts as a URL,
 * too. Elsewhere such a word is more likely a key.
 */
export function withoutPasswords(message: string, isUsage = false): string {
  const variables = Object.keys(process.env).filter((name) => name.startsWith('CATENARY_'))
  const given = [...process.argv.slice(2), ...variables.map((name) => process.env[name])]
  const pattern = isUsage ? /^(?:.*?:\/\/|--[^=]*=)?([^:]*:.+)@/s : /:\/\/([^:]*:.+)@/s
  const logins = given.flatMap((word = '') => pattern.exec(word)?.[1] ?? [])
  const spellings = logins.flatMap((login) => [login, JSON.stringify(login).slice(1, -1)])
  return spellings.reduce((text, login) => text.replaceAll(`${login}@`, '***@'), message)
}
