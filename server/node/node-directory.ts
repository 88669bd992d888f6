/**
 * The data directory of a node. `node.json` is written last, so a directory without it belongs to no node
 * yet. The data server and the coordinator have ordinary data directories inside.
 */

import { createHash, randomBytes } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import * as v from 'valibot'
import { parseJsonOrThrow, portSchema, positiveCountSchema, type SchemaOutput } from '../../protocol/json.ts'
import { decodeUserText, NotUtf8Error } from '../../protocol/user-text.ts'
import { asError } from '../../runtime/as-error.ts'
import { packageVersion } from '../../runtime/package-version.ts'
import { formatSecretFileText, parseSecretFileText, readSecretFile } from '../../runtime/security/secret.ts'
import type { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import {
  checkDirectoryFormat,
  DIRECTORY_FORMAT_VERSION,
  READABLE_DIRECTORY_FORMATS,
} from '../../storage/directory/directory-format.ts'
import { KEEP_DIRECTORY_ADVICE } from '../../storage/directory/directory-identity.ts'
import {
  DirectoryInUseError,
  type DirectoryLock,
  lockDirectory,
} from '../../storage/directory/directory-lock.ts'
import { writeFileAtomically } from '../../storage/files/atomic-file.ts'
import { hasWrongChecksum, withChecksum } from '../../storage/files/checked-json.ts'
import { syncPath } from '../../storage/files/directories.ts'
import { createDirectoryDurably, nodeFiles, nodeStorage } from '../../storage/files/node-storage.ts'
import { restrictToOwner } from '../../storage/files/private-files.ts'
import { clusterCaFingerprint } from '../../transport/ca-fingerprint.ts'
import { formatJoinToken, type TokenRecord, tokenRecordSchema } from './token.ts'

/** The ports of a node, by the names of their options. */
export type NodePorts = SchemaOutput<typeof portsSchema>
const portsSchema = v.object({
  port: portSchema,
  'http-port': portSchema,
  'redis-port': portSchema,
  'coordinator-port': portSchema,
  'peer-port': portSchema,
  'coordinator-http-port': portSchema,
})

export const DEFAULT_NODE_PORTS: NodePorts = {
  port: 7001,
  'http-port': 8001,
  'redis-port': 6379,
  'coordinator-port': 2181,
  'peer-port': 2881,
  'coordinator-http-port': 9001,
}
export const NODE_PORT_OPTION_NAMES = v.keyof(portsSchema).options

const coordinatorSchema = v.object({
  id: v.string(),
  host: v.string(),
  peerPort: portSchema,
  clientPort: portSchema,
})
export const coordinatorListSchema = v.pipe(v.array(coordinatorSchema), v.minLength(1))

/** The content of `node.json`. */
export type PersistedNodeState = SchemaOutput<typeof stateSchema>
const stateSchema = v.object({
  format: v.picklist(READABLE_DIRECTORY_FORMATS),
  /** The name of the cluster in its tokens. */
  cluster: v.string(),
  /** The cluster's id, by which the node recognises its coordinators. Null until they have stored it. */
  clusterId: v.nullable(v.string()),
  /** A random id of this directory, by which the node finds its record in the roster after a crash. */
  id: v.string(),
  /** The node's name is `n<number>`. Null until the node is in the roster. */
  number: v.nullable(positiveCountSchema),
  host: v.string(),
  ports: portsSchema,
  /** Once this is true, it stays so. */
  usesTls: v.boolean(),
  /** Whether the node has ever used the cluster's own CA. */
  hasClusterCa: v.optional(v.boolean(), false),
  /** The operator's certificates at the last start, by their absolute paths. */
  tlsFiles: v.optional(
    v.nullable(
      v.object({ cert: v.string(), key: v.string(), ca: v.nullable(v.string()), mutual: v.boolean() }),
    ),
    null,
  ),
  /** The tokens that were made before the cluster first ran. Its first start makes them valid. */
  firstTokens: v.optional(v.array(tokenRecordSchema), []),
  /** The `--bind` and `--bind-ports` of the last start. They are stored only to detect a change. */
  binding: v.optional(v.string()),
  /** The hash of the secret at the last start. */
  secretHash: v.optional(v.string()),
  /**
   * `none`: the node has no coordinator. `founding`: its coordinator creates the ensemble. `member`: the
   * ensemble has had that coordinator in its configuration. `removed`: it was removed from the ensemble.
   */
  coordinator: v.picklist(['none', 'founding', 'member', 'removed']),
  /** The ensemble, as last seen. A restart needs no other address. */
  coordinators: coordinatorListSchema,
  /** The coordinators that have moved, while the ensemble still has their former addresses. */
  movedCoordinators: v.optional(v.array(v.object({ from: coordinatorSchema, to: coordinatorSchema })), []),
  /** A random id for each move of this node, oldest first. The roster stores the newest accepted one. */
  moveIds: v.optional(v.array(v.string()), []),
  /** Where clients reached this node before it moved. Null once the roster has accepted the move. */
  movedFrom: v.optional(v.nullable(v.object({ host: v.string(), port: portSchema })), null),
  /** Whether the node has never been ready, and so has not yet printed what to do next. */
  isNew: v.boolean(),
  /** Whether an operator has removed the node from its cluster. */
  isRemoved: v.boolean(),
})

/** These files may be in a directory without `node.json`, because a first start was interrupted. */
const LEFTOVER = /^(lock|cluster\.secret|ca\.pem|(admin|app)\.password|lost\+found)$/
/** Keeps the secret and the passwords out of git, if the directory is inside a repository. */
const GITIGNORE = { name: '.gitignore', pattern: '*' }
/** `writeFileAtomically` adds this suffix to the name of a file until it is complete. */
const TEMPORARY_SUFFIX = /\.[0-9a-f]{12}\.tmp$/

/** The users of a new cluster, with their roles for all keys. The first node has their passwords. */
export const FIRST_USERS = [
  { name: 'admin', role: 'admin' },
  { name: 'app', role: 'write' },
] as const
type FirstUserName = (typeof FIRST_USERS)[number]['name']

export class NodeDirectory {
  readonly path: string
  readonly secretFile: string
  /** The certificate of the cluster's own CA, for Redis clients and other programs. */
  readonly caFile: string
  readonly serverPath: string
  readonly coordinatorPath: string
  readonly #stateFile: string
  #state: PersistedNodeState | null = null
  #lock: DirectoryLock | null = null

  /**
   * Reads the directory, and changes nothing. It need not exist.
   * @throws if `node.json` is damaged, or the directory has another format.
   */
  constructor(path: string) {
    this.path = resolve(path)
    this.secretFile = join(this.path, 'cluster.secret')
    this.caFile = join(this.path, 'ca.pem')
    this.serverPath = join(this.path, 'server')
    this.coordinatorPath = join(this.path, 'coordinator')
    this.#stateFile = join(this.path, 'node.json')
    this.#read()
  }

  get hasNode(): boolean {
    return this.#state !== null
  }

  get state(): PersistedNodeState {
    if (this.#state !== null) return this.#state
    throw new Error(`${this.path} is not the data directory of a node: it has no node.json`)
  }

  passwordFile(user: FirstUserName): string {
    return join(this.path, `${user}.password`)
  }

  /** The fingerprint of the cluster's own CA, or null if the node does not use that CA. */
  get caFingerprint(): string | null {
    return clusterCaFingerprint(readSecretFile(this.secretFile).tls?.ca ?? '')
  }

  /** Returns the text of a token, with which other nodes join through this one. */
  token(record: TokenRecord): string {
    const { cluster, usesTls, host, ports } = this.state
    const secret = readSecretFile(this.secretFile)
    return formatJoinToken(secret, {
      ...record,
      cluster,
      usesTls,
      caFingerprint: this.caFingerprint,
      address: { host, port: ports['http-port'] },
    })
  }

  /** Stores a token for the first start of a new cluster. Returns false if that start has begun. */
  addFirstToken(record: TokenRecord): boolean {
    try {
      this.lock()
    } catch (error) {
      if (error instanceof DirectoryInUseError) return false // the running node holds the lock
      throw error
    }
    const { coordinator, firstTokens } = this.state
    if (coordinator === 'founding') this.update({ firstTokens: [...firstTokens, record] })
    this.close()
    return coordinator === 'founding'
  }

  /** Returns the secret without the TLS settings in its file. Null if there is no such file. */
  readSecretText(): string | null {
    return readSecretTextIn(this.secretFile)
  }

  /** Writes the secret's file, which also says how this node encrypts, and the CA's file. */
  writeSecret(secretText: string, tls: ProcessTlsCertificates | null): void {
    const ca = tls?.files === null ? tls.ca : null // only the cluster's own CA is stored
    this.#withFileErrorContext(() => createDirectoryDurably(this.path, 0o700))
    this.#hideFromGit()
    writeIfDifferent(this.secretFile, formatSecretFileText(secretText, tls && { ca }))
    if (ca !== null) writeIfDifferent(this.caFile, ca)
  }

  /**
   * Deletes the secret's file durably, and any temporary copy that an interrupted write has left.
   * @param tokenFile - is deleted too if it is in this directory, because a valid token yields the secret.
   */
  deleteSecret(tokenFile: string | null): void {
    const tokenPath = tokenFile === null ? '' : resolve(tokenFile)
    this.#withFileErrorContext(() => {
      for (const name of readdirSync(this.path)) {
        const file = join(this.path, name)
        if (file.replace(TEMPORARY_SUFFIX, '') === this.secretFile) rmSync(file)
      }
      if (tokenPath.startsWith(join(this.path, '/'))) rmSync(tokenPath, { force: true })
      syncPath(nodeFiles, this.path)
    })
  }

  /**
   * Moves the coordinator's directory into `aside/` durably, and returns its new path. Returns null if there
   * is no such directory.
   */
  setCoordinatorAside(): string | null {
    if (!existsSync(this.coordinatorPath)) return null
    const folder = join(this.path, 'aside')
    const aside = join(folder, `coordinator-${new Date().toISOString().replaceAll(':', '')}`)
    createDirectoryDurably(folder, 0o700)
    renameSync(this.coordinatorPath, aside)
    for (const parent of [folder, this.path]) syncPath(nodeFiles, parent)
    return aside
  }

  /**
   * Removes the permissions that Kubernetes gives a group whenever it mounts the volume (`fsGroup`). A secret
   * that everybody could read is left as it is, so that the start reports it.
   */
  revokeGroupAccess(): void {
    const mode = statSync(this.secretFile, { throwIfNoEntry: false })?.mode ?? 0
    const isOpenToGroup = (mode & 0o070) !== 0
    const isOpenToAll = (mode & 0o007) !== 0
    if (isOpenToGroup && !isOpenToAll) restrictToOwner(this.path)
  }

  /** Returns the `secretHash` of `node.json`. The suffix makes it differ from other hashes of the secret. */
  hashSecret(): string {
    return createHash('sha256').update(`${this.readSecretText()} in node.json`).digest('hex')
  }

  /** @throws if the directory has files that a new node must not be mixed with. */
  checkEmpty(): void {
    const names = this.#withFileErrorContext(() => (existsSync(this.path) ? readdirSync(this.path) : []))
    const isOurs = (name: string) =>
      name === GITIGNORE.name
        ? readTrimmedFile(join(this.path, name)) === GITIGNORE.pattern
        : LEFTOVER.test(name) || TEMPORARY_SUFFIX.test(name)
    const found = names.filter((name) => !isOurs(name))
    if (found.length > 0)
      throw new Error(
        `data directory ${this.path} is not empty (${found.slice(0, 3).join(', ')}) and has no node.json. ` +
          `If the files are another program's, name another directory. Otherwise that file is lost. ${KEEP_DIRECTORY_ADVICE}`,
      )
  }

  /**
   * Locks the directory, and reads `node.json` again.
   * @throws if another process uses the directory.
   */
  lock(): void {
    this.#lock = this.#withFileErrorContext(() => lockDirectory(this.path))
    this.#read()
  }

  /** Creates and locks the directory of a new node. A cluster's first node also gets the first passwords. */
  create(
    state: PersistedNodeState,
    { secret, tls }: { readonly secret: string; readonly tls: ProcessTlsCertificates | null },
  ): void {
    this.#withFileErrorContext(() => createDirectoryDurably(this.path, 0o700))
    this.lock()
    this.checkEmpty()
    restrictToOwner(this.path) // if this fails, the files still have mode 0600
    this.writeSecret(secret, tls)
    for (const { name } of state.coordinator === 'founding' ? FIRST_USERS : []) {
      const file = this.passwordFile(name)
      writeFileAtomically(nodeStorage, file, `${readTrimmedFile(file) || randomBytes(16).toString('hex')}\n`)
    }
    this.#write({ ...state, secretHash: this.hashSecret() })
  }

  /** Changes `node.json` durably, and marks it with the current format. */
  update(change: Partial<PersistedNodeState>): void {
    const next: PersistedNodeState = { ...this.state, ...change, format: DIRECTORY_FORMAT_VERSION }
    if (JSON.stringify(next) !== JSON.stringify(this.state)) this.#write(next)
  }

  /** Releases the lock, if this object holds it. */
  close(): void {
    this.#lock?.release()
  }

  #hideFromGit(): void {
    const file = join(this.path, GITIGNORE.name)
    try {
      if (!existsSync(file)) writeFileAtomically(nodeStorage, file, `${GITIGNORE.pattern}\n`)
    } catch {
      // A full disk must not prevent a restart. The next start tries again.
    }
  }

  #write(state: PersistedNodeState): void {
    writeFileAtomically(nodeStorage, this.#stateFile, `${JSON.stringify(withChecksum(state), null, 2)}\n`)
    this.#state = state
  }

  #read(): void {
    if (!existsSync(this.#stateFile)) return
    const refuse = (problem: string) =>
      new Error(`${this.#stateFile} is damaged: ${problem}. ${KEEP_DIRECTORY_ADVICE}`)
    const text = this.#withFileErrorContext(() => readFileSync(this.#stateFile, 'utf8'))
    checkDirectoryFormat({ path: this.path, release: packageVersion() }, text)
    if (hasWrongChecksum(text)) throw refuse('its checksum does not match')
    this.#state = parseJsonOrThrow(stateSchema, text, refuse)
  }

  #withFileErrorContext<Result>(work: () => Result): Result {
    try {
      return work()
    } catch (cause) {
      if (!(cause instanceof Error) || !('syscall' in cause)) throw cause
      throw new Error(`data directory ${this.path} cannot be used: ${cause.message}`, { cause })
    }
  }
}

/** Returns the secret in a file, without its TLS settings. Null if there is no such file. */
export function readSecretTextIn(file: string): string | null {
  const text = readTrimmedFile(file)
  return text === null ? null : parseSecretFileText(text).secretText
}

function writeIfDifferent(file: string, text: string): void {
  if (readTrimmedFile(file) !== text.trim()) writeFileAtomically(nodeStorage, file, text)
}

/** Reads a file without the white space around its text. Returns null if there is no such file. */
export function readTrimmedFile(file: string): string | null {
  try {
    return existsSync(file) ? readFileSync(file, 'utf8').trim() : null
  } catch (cause) {
    throw new Error(`${file} cannot be read: ${asError(cause).message}`, { cause })
  }
}

/** Works like `readTrimmedFile`, for a password or a token that a user may have saved. */
export function readTrimmedUserFile(file: string): string | null {
  if (!existsSync(file)) return null
  try {
    return decodeUserText(readFileSync(file)).trim()
  } catch (cause) {
    throw cause instanceof NotUtf8Error ? new Error(`${file} is ${cause.message}`, { cause }) : cause
  }
}
