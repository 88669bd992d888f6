/**
 * Hides in a message the logins of all URLs that this command was given, wherever they were given. They are
 * looked for as they are, because a password may have any character.
 */
export function withoutPasswords(message: string): string {
  const variables = Object.keys(process.env).filter((name) => name.startsWith('CATENARY_'))
  const given = [...process.argv.slice(2), ...variables.map((name) => process.env[name])]
  const logins = given.flatMap((word = '') => /:\/\/([^:]*:.+)@/s.exec(word)?.[1] ?? [])
  const spellings = logins.flatMap((login) => [login, JSON.stringify(login).slice(1, -1)])
  return spellings.reduce((text, login) => text.replaceAll(`${login}@`, '***@'), message)
}
