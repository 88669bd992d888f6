/** Finds the stopped data servers and coordinators in the directories that a user has named. */

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import * as v from 'valibot'
import { parseJsonOrThrow, type SchemaOutput } from '../../../protocol/json.ts'
import {
  BACKUP_ONLY_DIRECTORY_FORMATS,
  READABLE_DIRECTORY_FORMATS,
} from '../../../storage/directory/directory-format.ts'
import { IDENTITY_FILE } from '../../../storage/directory/directory-identity.ts'
import { isDirectoryLocked } from '../../../storage/directory/directory-lock.ts'
import { hasWrongChecksum } from '../../../storage/files/checked-json.ts'

/** The fields of `identity.json` that every format has. */
const identitySchema = v.object({
  format: v.number(),
  kind: v.picklist(['server', 'coordinator']),
  id: v.string(),
  clusterId: v.nullable(v.string()),
  dataId: v.string(),
})
export type StoppedProcess = SchemaOutput<typeof identitySchema> & { readonly path: string }

const KNOWN_FORMATS: readonly number[] = [...BACKUP_ONLY_DIRECTORY_FORMATS, ...READABLE_DIRECTORY_FORMATS]

/**
 * @param directory - that of one process, or one that holds several: a node's, or that of `catenary dev`.
 * @throws if it has no process, or one that runs, has an unknown format, or has a damaged identity.
 */
export function findProcesses(directory: string): StoppedProcess[] {
  const hasIdentity = (path: string) => existsSync(join(path, IDENTITY_FILE))
  if (!statSync(directory, { throwIfNoEntry: false })?.isDirectory())
    throw new Error(`${directory} is not a directory`)
  const paths = hasIdentity(directory)
    ? [directory]
    : readdirSync(directory)
        .map((name) => join(directory, name))
        .filter(hasIdentity)
  if (paths.length === 0) throw new Error(`${directory} holds no data of a node, a server or a coordinator`)
  return paths.map(readProcess)
}

function readProcess(path: string): StoppedProcess {
  const file = join(path, IDENTITY_FILE)
  const json = readFileSync(file, 'utf8')
  const refuse = (problem: string) => new Error(`${file} is damaged: ${problem}`)
  if (hasWrongChecksum(json)) throw refuse('its checksum does not match')
  const identity = parseJsonOrThrow(identitySchema, json, refuse)
  if (!KNOWN_FORMATS.includes(identity.format))
    throw new Error(
      `${path} has format ${identity.format}: take the backup with the build that has written it`,
    )
  if (isDirectoryLocked(path)) throw inUseError(path)
  return { ...identity, path }
}

const inUseError = (path: string): Error =>
  new Error(`${path} is in use. Stop its process, or back up the running cluster without --directory`)

/**
 * Returns a check that throws if a file of these processes has changed since this call. The oldest releases
 * take no lock that `findProcesses` could see.
 */
export function watchForChanges(processes: readonly StoppedProcess[]): () => void {
  const stateOf = (path: string) =>
    readdirSync(path, { recursive: true, encoding: 'utf8' })
      .map((name) => `${name} ${statSync(join(path, name), { throwIfNoEntry: false })?.mtimeMs}`)
      .join()
  const before = new Map(processes.map(({ path }) => [path, stateOf(path)]))
  return () => {
    for (const [path, state] of before) if (stateOf(path) !== state) throw inUseError(path)
  }
}
