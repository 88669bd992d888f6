/**
 * The file in which `catenary login` saves a cluster. It may hold a password, so only its owner can read it.
 */
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname, isAbsolute, join } from 'node:path'
import * as v from 'valibot'
import { parseStoreUrl } from '../../client/url.ts'
import { parseJsonWithSchema, type SchemaOutput } from '../../protocol/json.ts'
import { userTicketSchema } from '../../protocol/ticket.ts'
import { decodeUserText } from '../../protocol/user-text.ts'

export type LoginProfile = SchemaOutput<typeof profileSchema>
const profileSchema = v.object({
  /** The URL with the password, the cluster's id, and absolute paths. */
  url: v.string(),
  secretFile: v.nullable(v.string()),
  // The remaining fields are what a data server reported last. They keep commands working while the servers
  // of the URL are down.
  servers: v.array(v.string()),
  coordinators: v.array(v.string()),
  ticket: v.nullable(userTicketSchema),
  /**
   * The pinned CA, in PEM. We do not log in at a server that has another CA. The CA was learned from a
   * server that knew this profile's login. Anybody who knows that login could have supplied it, so the CA
   * alone does not authenticate a server for any other login.
   */
  ca: v.exactOptional(v.string()),
})

/** Returns the path of the profile. It follows the XDG Base Directory Specification. */
export function profilePath(): string {
  const configHome = process.env['XDG_CONFIG_HOME'] ?? ''
  return join(isAbsolute(configHome) ? configHome : join(homedir(), '.config'), 'catenary', 'profile.json')
}

/**
 * @returns null if there is no profile.
 * @throws if it cannot be read, so that a command does not use another cluster by mistake.
 */
export function readProfile(): LoginProfile | null {
  const path = profilePath()
  let json: string
  try {
    json = decodeUserText(readFileSync(path))
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code === 'ENOENT' || code === 'ENOTDIR') return null
    throw new Error(`the profile cannot be read: ${message}. --url names a store without it`)
  }
  const profile = parseJsonWithSchema(profileSchema, json)
  if (profile !== null) return profile
  throw new Error(
    `${path} is not a profile: \`catenary login\` replaces it, and \`catenary logout\` deletes it`,
  )
}

/**
 * Returns the saved profile if it pins a CA for one of these addresses. As with ssh, the pin then holds
 * however the address was named. Otherwise an impostor would only have to make the user log in again.
 */
export function profileThatPins(servers: readonly string[]): LoginProfile | null {
  try {
    const profile = readProfile()
    if (profile === null) return null
    const { tls, servers: named } = parseStoreUrl(profile.url)
    // A profile with TLS that has no CA of its own pins the CAs that Node.js trusts.
    const hasPin = profile.ca !== undefined || (tls !== undefined && tls.ca === undefined)
    return hasPin && [...named, ...profile.servers].some((server) => servers.includes(server))
      ? profile
      : null
  } catch {
    return null // a command that names its store also works with a damaged profile
  }
}

/**
 * Replaces the profile atomically. Several commands may do that at once, so each has its own temporary file.
 */
export function writeProfile(profile: LoginProfile): void {
  const path = profilePath()
  const temporary = `${path}.${process.pid}`
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
  try {
    writeFileSync(temporary, `${JSON.stringify(profile, null, 2)}\n`, { mode: 0o600, flush: true })
    renameSync(temporary, path)
  } finally {
    rmSync(temporary, { force: true })
  }
}

/** Saves what a command has learned, unless somebody has logged in or out since the command began. */
export function updateProfile(fresh: LoginProfile): void {
  try {
    const saved = readProfile()
    if (saved?.url === fresh.url && JSON.stringify(saved) !== JSON.stringify(fresh)) writeProfile(fresh)
  } catch {
    // A command also works with a profile that it may not write. It only remembers less.
  }
}
