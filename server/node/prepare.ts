/**
 * Prepares a node's directory: for the first node, for one that joins, or for a restart. `node.json` is
 * written only after all checks have passed. A node with `--peers` writes its secret before that, and may
 * remove the node that had its address (empty-peer.ts).
 */

import { randomBytes, randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { isIP } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { formatAddress } from '../../protocol/address.ts'
import type { Address } from '../../protocol/transport.ts'
import { type Binding, checkBoundPorts, replicaPortFor } from '../../runtime/binding.ts'
import type { Logger } from '../../runtime/logger.ts'
import {
  ClusterSecret,
  generateSecret,
  parseSecretFileText,
  readSecretFile,
  TLS_SECRET_PREFIX,
} from '../../runtime/security/secret.ts'
import {
  certificatesOfClusterCa,
  openProcessTls,
  type ProcessTlsCertificates,
} from '../../runtime/security/tls.ts'
import { deriveZnodeAuthAndAcl } from '../../runtime/security/znode-access.ts'
import { DIRECTORY_FORMAT_VERSION } from '../../storage/directory/directory-format.ts'
import { askToJoinCluster, JoinTargetUnreachableError } from './ask-to-join.ts'
import { classifyHost } from './classify-host.ts'
import {
  checkNodeReachesItself,
  checkServerPortsFree,
  type NodeListeners,
  withPortsListening,
} from './dial-back.ts'
import { EmptyPeer } from './empty-peer.ts'
import { coordinatorOfNode, hasPortConflictWithNode } from './ensemble-step.ts'
import {
  DEFAULT_NODE_PORTS,
  NODE_PORT_OPTION_NAMES,
  type NodeDirectory,
  type NodePorts,
  type PersistedNodeState,
  readSecretTextIn,
  readTrimmedFile,
  readTrimmedUserFile,
} from './node-directory.ts'
import { askFirstPeerToFound, type Peers } from './peers.ts'
import { findFreePorts } from './process/free-ports.ts'
import { readEnsembleAndRoster, serverIdForNode } from './roster.ts'
import { guessableSecretText, isUnfitForNewCluster } from './secret-checks.ts'
import { coordinatorClientAddresses, withTemporarySession } from './sessions.ts'
import {
  CLUSTER_NAME_BYTES,
  type JoinToken,
  newTokenRecord,
  parseJoinToken,
  type TokenRecord,
} from './token.ts'

export interface NodeAddressOptions {
  readonly host: string
  /** The ports that were given. 0 takes a free one. A missing one is as at the last start, or the default. */
  readonly ports: { readonly [Name in keyof NodePorts]?: number | undefined }
  readonly binding: Binding
}

export interface NodeSetupOptions extends NodeAddressOptions {
  /** The join token, or a file that contains it now or later. A restart needs neither. */
  readonly join: { readonly token: string } | { readonly file: string } | null
  /**
   * The alternative to `join`: the http addresses of the other nodes, and the file with the secret that all
   * nodes share.
   */
  readonly peers: { readonly addresses: readonly Address[]; readonly secretFile: string } | null
  /** A file in which the node keeps a valid token, or null. */
  readonly tokenFile: string | null
  /** Prints a message for the operator. */
  readonly say: (text: string) => void
  readonly logger: Logger
}

const COORDINATORS_TIMEOUT_MS = 15_000
const JOIN_RETRY_MS = 500

/**
 * Prepares the directory of a new cluster's first node, and locks it. Returns the token for the other nodes.
 * @param tls - the operator's certificates. Without them the cluster gets its own CA.
 * @param options.isPlain - set by `--insecure`: the cluster gets no CA of its own.
 */
export async function foundCluster(
  directory: NodeDirectory,
  options: NodeAddressOptions & { readonly isPlain: boolean; readonly logger: Logger },
  tls: ProcessTlsCertificates | null,
): Promise<string> {
  if (directory.hasNode)
    throw new Error(
      `${directory.path} has a node already. \`catenary node\` starts it, and \`catenary node token\` prints a token`,
    )
  const listeners = await checkNewNode(directory, options, tls)
  const { host } = listeners
  const providedSecret = existsSync(directory.secretFile) ? readSecretFile(directory.secretFile) : null
  if (options.isPlain && providedSecret?.tls)
    throw new Error(`${directory.secretFile} may only be used with TLS: delete it, or leave out --insecure`)
  if (providedSecret !== null && (await isUnfitForNewCluster(providedSecret)))
    throw new Error(`${guessableSecretText(directory)}. Or delete the file, and this command makes one`)
  const prefix = options.isPlain ? '' : TLS_SECRET_PREFIX
  const secretText = directory.readSecretText() ?? prefix + generateSecret()
  const needsCa = tls === null && !options.isPlain
  const nodeTls = needsCa
    ? await certificatesOfClusterCa(
        providedSecret ?? new ClusterSecret(Buffer.from(secretText)),
        host,
        options.logger,
      )
    : tls
  await checkNodeReachesItself({ ...listeners, tls: nodeTls })
  const record = newTokenRecord()
  createFirstNode(directory, { ...listeners, tls: nodeTls }, { secretText, firstTokens: [record] })
  return directory.token(record)
}

/** Lets the first of the peers found a cluster. A node with `--peers` must be waiting in this directory. */
export async function foundAmongPeers(
  directory: NodeDirectory,
  { host, addresses, logger }: Pick<Peers, 'host' | 'addresses'> & { readonly logger: Logger },
  operatorTls: ProcessTlsCertificates | null,
): Promise<void> {
  if (directory.hasNode) throw new Error(`no cluster was founded: ${directory.path} has a node already`)
  if (!existsSync(directory.secretFile))
    throw new Error(
      `no node waits in ${directory.path}: first start \`catenary node\` with --peers on all machines`,
    )
  const secret = readSecretFile(directory.secretFile)
  const tls = operatorTls ?? (await certificatesOfClusterCa(secret, host, logger))
  await askFirstPeerToFound({ addresses, host, secret, tls })
}

function createFirstNode(
  directory: NodeDirectory,
  listeners: NodeListeners,
  { secretText, firstTokens }: { readonly secretText: string; readonly firstTokens: TokenRecord[] },
): void {
  directory.create(
    {
      ...newState(listeners),
      cluster: randomBytes(CLUSTER_NAME_BYTES).toString('hex'),
      clusterId: null,
      number: 1,
      coordinator: 'founding',
      coordinators: [coordinatorOfNode({ ...listeners, number: 1 })],
      firstTokens,
    },
    { secret: secretText, tls: listeners.tls },
  )
}

/** Checks the directory and the addresses of a new node, and chooses its ports. */
async function checkNewNode(
  directory: NodeDirectory,
  options: NodeAddressOptions,
  tls: ProcessTlsCertificates | null,
): Promise<NodeListeners> {
  directory.checkEmpty()
  await checkHost(options.host)
  const ports = await newPorts(options)
  checkBoundPorts(options.binding, allPortsOf(ports))
  return { host: options.host, ports, binding: options.binding, tls }
}

/** A node with a lost disk looks like a new first node. So only `catenary node init` founds a cluster. */
const emptyDirectoryError = ({ path }: NodeDirectory): Error =>
  new Error(
    [
      `${path} has no node, and no token was given.`,
      '  To join a cluster, add --join with a token that `catenary node token` prints on one of its nodes.',
      '  If this node has lost its disk, first run `catenary node remove NAME` with its former name.',
      '  To create a new cluster, run `catenary node init` once, with the same --data and --host.',
    ].join('\n'),
  )

/**
 * Joins a cluster, unless the directory has a node. Locks the directory, which has a `node.json` afterwards.
 * Returns the node's certificates, which a new node may have got only by joining.
 */
export async function prepareNodeDirectory(
  directory: NodeDirectory,
  options: NodeSetupOptions,
  tls: ProcessTlsCertificates | null,
): Promise<ProcessTlsCertificates | null> {
  if (directory.hasNode) return prepareRestart(directory, options, tls).then(() => tls)
  const { join, peers } = options
  if (peers !== null) return awaitPeers(directory, { ...options, peers }, tls)
  if (join === null) {
    directory.checkEmpty()
    throw emptyDirectoryError(directory)
  }
  readJoinToken(join) // report a damaged token before any other problem
  const listeners = await checkNewNode(directory, options, tls)
  if ('file' in join) return joinWithTokenFile(directory, { ...options, join }, listeners)
  const token = parseJoinToken(join.token, '--join')
  checkTokenFile(options, token.cluster)
  return joinCluster(directory, token, listeners, options.logger)
}

/** Waits until the file exists and the token's node answers, because all nodes may start at the same time. */
async function joinWithTokenFile(
  directory: NodeDirectory,
  options: NodeSetupOptions & { readonly join: { readonly file: string } },
  listeners: NodeListeners,
): Promise<ProcessTlsCertificates | null> {
  const { join, say, logger } = options
  let lastReason: string | null = null
  for (;;) {
    const token = readJoinToken(join)
    let reason = `there is no file ${join.file} yet`
    if (token !== null) {
      checkTokenFile(options, token.cluster)
      try {
        return await joinCluster(directory, token, listeners, logger)
      } catch (error) {
        if (!(error instanceof JoinTargetUnreachableError)) throw error
        reason = error.message
      }
    }
    if (reason !== lastReason) say(`Waiting to join: ${reason}.`)
    lastReason = reason
    await sleep(JOIN_RETRY_MS)
  }
}

/** Waits until this node has founded a cluster on an operator's order, or has joined that of its peers. */
async function awaitPeers(
  directory: NodeDirectory,
  options: NodeSetupOptions & { readonly peers: NonNullable<NodeSetupOptions['peers']> },
  operatorTls: ProcessTlsCertificates | null,
): Promise<ProcessTlsCertificates> {
  const { host, logger, say } = options
  const listenersForJoin = await checkNewNode(directory, options, operatorTls)
  const secret = readSecretFile(options.peers.secretFile)
  if (await isUnfitForNewCluster(secret)) throw new Error(guessableSecretText(options.peers))
  const tls = operatorTls ?? (await certificatesOfClusterCa(secret, host, logger))
  // A peer dials back with TLS only if the operator provides the certificates (join-route.ts). So only the
  // listeners that are open during the wait use the cluster's own CA.
  const listeners = { ...listenersForJoin, tls }
  await checkNodeReachesItself(listeners)
  // Commands on this machine, such as `node init`, read the secret and the CA from the directory.
  const secretText = readSecretTextIn(options.peers.secretFile) ?? ''
  directory.writeSecret(secretText, tls)
  let tlsAfterJoin = tls
  await new EmptyPeer({
    peers: { addresses: options.peers.addresses, host, secret, tls },
    listeners,
    foundCluster: () => createFirstNode(directory, listeners, { secretText, firstTokens: [] }),
    join: async (token) => {
      tlsAfterJoin = (await joinCluster(directory, token, listenersForJoin, logger)) ?? tls
    },
    say,
  }).run()
  return tlsAfterJoin
}

/** Returns null if the token's file does not exist yet. */
function readJoinToken(join: NonNullable<NodeSetupOptions['join']>): JoinToken | null {
  if ('token' in join) return parseJoinToken(join.token, '--join')
  const text = readTrimmedUserFile(join.file)
  return text === null ? null : parseJoinToken(text, `--join-file ${join.file}`)
}

/** @throws if `--token-file` would overwrite anything but a token of this cluster. */
function checkTokenFile({ tokenFile }: NodeSetupOptions, cluster: string): void {
  const text = tokenFile === null ? null : readTrimmedFile(tokenFile)
  if (text === null || text === '') return
  if (parseJoinToken(text, `--token-file would overwrite ${tokenFile}`).cluster !== cluster)
    throw new Error(
      `--token-file would overwrite ${tokenFile}, which has the token of another cluster. To join that cluster, give --join-file; otherwise delete the file`,
    )
}

export const removedNodeText = ({ state, path }: NodeDirectory): string =>
  `Node ${serverIdForNode(state.number ?? 0)} was removed from its cluster. To use this machine again, delete ${path}, and join with a token from one of the other nodes`

/** Returns the ports of the last start, with those that the options change. */
export function portsAfterRestart(state: PersistedNodeState, options: NodeAddressOptions): NodePorts {
  const ports = { ...state.ports }
  for (const name of NODE_PORT_OPTION_NAMES) ports[name] = options.ports[name] || ports[name]
  checkBoundPorts(options.binding, allPortsOf(ports))
  return ports
}

/**
 * Checks the options against the directory, locks it, and stores the ports and TLS settings of this start.
 * @throws if they conflict, or the node was removed. A removed node's secret is deleted first.
 */
async function prepareRestart(
  directory: NodeDirectory,
  options: NodeSetupOptions,
  tls: ProcessTlsCertificates | null,
): Promise<void> {
  const { state, path } = directory
  if (state.isRemoved) {
    directory.deleteSecret(options.tokenFile) // the node may have crashed before it did that
    throw new Error(removedNodeText(directory))
  }
  const token = options.join && readJoinToken(options.join)
  if (token !== null && token.cluster !== state.cluster)
    throw new Error(
      `${path} belongs to a node of another cluster than the token. Start it without the token, or name another directory`,
    )
  checkTokenFile(options, state.cluster)
  const ports = portsAfterRestart(state, options)
  checkCoordinatorAddressIsUnchanged(directory, options.host, ports)
  readSecretFile(directory.secretFile) // throws if the file is invalid, or others can read it
  directory.lock()
  await checkServerPortsFree({ ...options, ports, tls })
  const binding = bindingText(options.binding)
  const hasBindingChanged = state.binding !== undefined && state.binding !== binding
  // An ordinary restart does not depend on this check, because the network may not be up yet.
  if (state.movedFrom !== null || hasBindingChanged) await checkNodeReachesItself({ ...options, ports, tls })
  const tlsFiles = tls?.files ?? null
  if (state.tlsFiles !== null && tlsFiles === null)
    options.say('This node has used --tls-cert before, and now uses the CA of its cluster again.')
  const hasClusterCa = state.hasClusterCa || usesClusterCa(tls)
  const secretHash = directory.hashSecret()
  directory.update({ ports, usesTls: tls !== null, hasClusterCa, tlsFiles, binding, secretHash })
  directory.writeSecret(directory.readSecretText() ?? '', tls)
}

function checkCoordinatorAddressIsUnchanged(
  { state, path }: NodeDirectory,
  host: string,
  ports: NodePorts,
): void {
  // These options are stored in the ensemble's configuration, and the other coordinators dial that address.
  const fixedOptions = [
    ['host', state.host, host],
    ['coordinator-port', state.ports['coordinator-port'], ports['coordinator-port']],
    ['peer-port', state.ports['peer-port'], ports['peer-port']],
  ]
  for (const [name, stored, given] of fixedOptions)
    if (stored !== given)
      throw new Error(
        `${path} belongs to a node with --${name} ${stored}, not ${given}. If the node has moved, run \`catenary node move\` once, with the new options. A new node needs an empty directory`,
      )
}

/** Returns a text that changes whenever `--bind` or `--bind-ports` does. */
const bindingText = ({ host, ports }: Binding): string =>
  [host ?? [], ...[...ports].map((pair) => pair.join(':')).sort()].flat().join(' ')

/** @throws if no node could dial the host. The message names `option` as the source of the host. */
export async function checkHost(host: string, option = '--host'): Promise<void> {
  const refuse = (problem: string) => {
    throw new Error(
      `${option} ${JSON.stringify(host)} ${problem}. Give the address under which the other nodes reach the machine`,
    )
  }
  // The resolver reads 10.0.1 as 10.0.0.1, but Node.js accepts no certificate for such a host.
  if (isIP(host) === 0 && /(^|\.)\d+$/.test(host)) refuse('ends in a number, but is not a whole IP address')
  const kind = /^([\w.-]+|[\dA-Fa-f:.]+)$/.test(host) ? await classifyHost(host) : 'unknown'
  if (kind === 'wildcard') refuse('is a wildcard, to which nobody can connect')
  if (kind === 'unknown') refuse('is neither an IP address nor a name that this machine can resolve')
}

async function newPorts({ ports: given }: NodeAddressOptions): Promise<NodePorts> {
  const ports = { ...DEFAULT_NODE_PORTS }
  const free = await findFreePorts(NODE_PORT_OPTION_NAMES.filter((name) => given[name] === 0).length)
  for (const name of NODE_PORT_OPTION_NAMES)
    ports[name] = (given[name] === 0 ? free.pop() : given[name]) ?? ports[name]
  return ports
}

/** Whether the certificates come from the cluster's own CA, and not from files of the operator. */
export const usesClusterCa = (tls: ProcessTlsCertificates | null): boolean => tls?.files === null

const newState = ({ host, ports, binding, tls }: NodeListeners) =>
  ({
    format: DIRECTORY_FORMAT_VERSION,
    id: randomUUID(),
    host,
    ports,
    usesTls: tls !== null,
    hasClusterCa: usesClusterCa(tls),
    tlsFiles: tls?.files ?? null,
    firstTokens: [],
    binding: bindingText(binding),
    isNew: true,
    isRemoved: false,
    movedCoordinators: [],
    moveIds: [],
    movedFrom: null,
  }) satisfies Partial<PersistedNodeState>

/** Gets the secret from the token's node, checks that this node fits in, and writes the directory. */
async function joinCluster(
  directory: NodeDirectory,
  token: JoinToken,
  listeners: NodeListeners,
  logger: Logger,
): Promise<ProcessTlsCertificates | null> {
  const decision = await withPortsListening(listeners, (application) =>
    askToJoinCluster(token, application, listeners.tls),
  )
  const { clusterId, coordinators } = decision
  const { secretText, tls: requiredTls } = parseSecretFileText(decision.secret)
  if ((directory.readSecretText() ?? secretText) !== secretText)
    throw new Error(`${directory.secretFile} is the secret of another cluster. Name another directory`)
  const secret = new ClusterSecret(Buffer.from(secretText), requiredTls)
  const tls = listeners.tls ?? (await openProcessTls(null, { secret, host: listeners.host, logger }))
  await checkNodeReachesItself({ ...listeners, tls })
  const access = { ...deriveZnodeAuthAndAcl(secret), ...(tls && { tls: tls.dial }) }
  const cluster = await withTemporarySession(
    { members: coordinators, clusterId, access, timeoutMs: COORDINATORS_TIMEOUT_MS },
    readEnsembleAndRoster,
  )
  if (cluster === null)
    throw new JoinTargetUnreachableError(
      `the coordinators ${coordinatorClientAddresses(coordinators).join(', ')} have not answered in ${COORDINATORS_TIMEOUT_MS / 1000} s. A majority of them must run, and this machine must reach them`,
    )
  const holder = cluster.config.rows.find((row) => hasPortConflictWithNode(listeners, row))
  if (holder !== undefined) {
    const id = serverIdForNode(holder.number)
    throw new Error(
      `${formatAddress({ host: listeners.host, port: holder.clientPort })} is the address of ${id}, a member of the cluster. ` +
        `Start that node with its own --data. If its directory is lost for good, run \`catenary node remove ${id}\`, and then join again`,
    )
  }
  directory.create(
    {
      ...newState({ ...listeners, tls }),
      cluster: decision.cluster ?? token.cluster,
      clusterId,
      number: null,
      coordinator: 'none',
      coordinators,
    },
    { secret: secretText, tls },
  )
  return tls
}

/** Returns a node's ports, including the second Redis port, which has no option. */
const allPortsOf = (ports: NodePorts): number[] => [
  ...Object.values(ports),
  replicaPortFor(ports['redis-port']),
]
