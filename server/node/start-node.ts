/** Starts the parts of a node in order, and stops them in reverse (docs/internals/nodes.md). */

import { existsSync } from 'node:fs'
import { isIP } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { changeClusterOptions } from '../../coordinator/manager-process/cluster-znode.ts'
import { asKey } from '../../protocol/ids.ts'
import { checkClusterNodeOrSiteName } from '../../protocol/transport.ts'
import { asError } from '../../runtime/as-error.ts'
import { boundAddress } from '../../runtime/binding.ts'
import { foreignCoordinatorRefusal, openClusterSession } from '../../runtime/cluster-session.ts'
import { CLUSTER_ZNODE_PATHS, clusterIdInZnodeData, userZnodePath } from '../../runtime/cluster-znodes.ts'
import type { CoordinatorSecurityOptions, CoordinatorSource } from '../../runtime/node-control-environment.ts'
import { packageVersion } from '../../runtime/package-version.ts'
import { newPasswordRecord } from '../../runtime/security/passwords.ts'
import { type ClusterSecret, readSecretFile } from '../../runtime/security/secret.ts'
import type { ProcessTlsCertificates, TlsFilePaths } from '../../runtime/security/tls.ts'
import { userToJson } from '../../runtime/security/user-znode.ts'
import { deriveZnodeAuthAndAcl } from '../../runtime/security/znode-access.ts'
import { waitUntilNameResolves } from '../../runtime/wait-for-name.ts'
import { waitForInodes } from '../../storage/directory/restart-with-room.ts'
import { writeFileAtomically } from '../../storage/files/atomic-file.ts'
import { nodeStorage } from '../../storage/files/node-storage.ts'
import { classifyHost } from './classify-host.ts'
import { CoordinatorChildProcess, type CoordinatorChildProcessOptions } from './coordinator-child.ts'
import { EnsembleReconciler } from './ensemble-reconciler.ts'
import { JOIN_HTTP_PATH } from './join-messages.ts'
import { joinRequestRoute } from './join-route.ts'
import { FIRST_USERS, NodeDirectory, readTrimmedUserFile } from './node-directory.ts'
import { openNodeTls } from './node-tls.ts'
import {
  type NodeSetupOptions,
  portsAfterRestart,
  prepareNodeDirectory,
  removedNodeText,
  usesClusterCa,
} from './prepare.ts'
import { type RunningDataServer, startDataServerInThisProcess } from './process/server-process.ts'
import { openStartListener } from './process/start-listener.ts'
import { refuseIfClone, refuseIfClusterHasOtherCopy } from './refuse-clone.ts'
import {
  NOT_READY_REPORT_DELAY_MS,
  servesWithoutCoordinators,
  startReadinessReporter,
  whyNodeServerNotSynced,
} from './reporter.ts'
import { addToRoster, markRemovedInRoster, serverIdForNode } from './roster.ts'
import { adoptGivenSecret, checkSecret } from './secret-checks.ts'
import { coordinatorClientAddresses, retryOnSessionLossOrMissingZnode } from './sessions.ts'
import { JOIN_TOKEN_TTL_MS, newTokenRecord } from './token.ts'
import { recordToken } from './token-list.ts'

interface NodeOptions extends Omit<NodeSetupOptions, 'logger'>, CoordinatorChildProcessOptions {
  readonly dataPath: string
  /** False if the Redis port serves clients of Redis Cluster. */
  readonly isRedisProxy: boolean
  /** The most memory for the tables of the stores. Default: a quarter of what the process may use. */
  readonly tableBytesMax?: number | undefined
  readonly zone: string
  readonly site: string | undefined
  /** Asks the caller to stop the node, because an operator has removed it. */
  readonly requestStop: () => void
  /** Asks the caller to stop the node, because it has turned out to be a clone after its start. */
  readonly onClone: (message: string) => void
}

/** The parts that exist once the node has its number. */
interface NodeParts {
  readonly number: number
  readonly directory: NodeDirectory
  readonly tls: ProcessTlsCertificates | null
  readonly tlsFiles: TlsFilePaths | null
  readonly secret: ClusterSecret
  readonly access: CoordinatorSecurityOptions
  readonly source: CoordinatorSource
  readonly child: CoordinatorChildProcess
  readonly client: CoordinatorClient
}

/** How long a removed node tries to confirm that it has deleted the secret. */
const CONFIRM_TIMEOUT_MS = 10_000
/** How often the token file is written again. So its token is never close to its expiry. */
const TOKEN_RENEWAL_INTERVAL_MS = JOIN_TOKEN_TTL_MS / 4

/**
 * Starts a node, which first joins a cluster if its directory is empty. Resolves once the data server
 * listens.
 * @throws if the node cannot start. The caller must then end the process, which also ends the coordinator.
 */
export async function startNode(options: NodeOptions): Promise<{ stop(): Promise<void> }> {
  const { say, site } = options
  if (site !== undefined) checkClusterNodeOrSiteName('site', site)
  if (options.formerSecretFile !== null) readSecretFile(options.formerSecretFile) // throws if it is invalid
  const { directory, tls, tlsFiles } = await openDirectory(options)
  const isLoopback = await checkForLoopbackHost(options)

  const secret = readSecretFile(directory.secretFile)
  const access = { ...deriveZnodeAuthAndAcl(secret), ...(tls && { tls: tls.dial }) }
  const source = coordinatorSourceOf(directory, options)
  const child = new CoordinatorChildProcess(directory, { ...options, tls: tlsFiles })
  const coordinatorState = directory.state.coordinator
  if (coordinatorState === 'founding' || coordinatorState === 'member') child.start()
  const client = openClusterSession(
    { servers: source.addresses, renewExpired: true, ...access },
    source.refusalOf,
  )
  const number = await enterRoster(client, directory, options)

  const parts: NodeParts = { number, directory, tls, tlsFiles, secret, access, source, child, client }
  const reconciler = startReconciler(parts, options)
  const server = await startServer(parts, reconciler, options)
  const stopTokenRenewal = startTokenFileRenewal(directory, client, options)
  const { status } = server
  const showsToken = options.tokenFile === null && process.stdout.isTTY === true
  const node = { status, client, reconciler, directory, tls: tls?.dial ?? null }
  const stopReports = startReadinessReporter({
    ...options,
    ...node,
    isLoopback,
    showsToken,
    hasPeers: options.peers !== null,
  })
  return {
    stop: async () => {
      stopReports()
      stopTokenRenewal()
      reconciler.stop()
      // The server leaves its chains first, for which it may need this node's coordinator.
      await Promise.all([server.stop(), client.close()])
      await child.stop()
      tls?.close()
      directory.close()
      say(`Node ${serverIdForNode(number)} has stopped.`)
    },
  }
}

/**
 * Opens the node's directory and its certificates. An empty directory is prepared for a new node.
 * @throws if the secret is wrong, or if the directory is a clone of another node's.
 */
async function openDirectory(
  options: NodeOptions,
): Promise<Pick<NodeParts, 'directory' | 'tls' | 'tlsFiles'>> {
  const { logger, host } = options
  const directory = new NodeDirectory(options.dataPath)
  directory.revokeGroupAccess()
  const change = { isChanging: options.formerSecretFile !== null }
  if (options.peers !== null) adoptGivenSecret(directory, options.peers.secretFile, change)
  checkSecret(directory, change)
  await waitForOwnNames(directory, options)
  const knownTls = await openNodeTls(directory, options)
  await answerHealthChecksDuring(directory, options, async () => {
    await waitForInodes({ path: directory.path, logger })
    await refuseIfClone(directory, { host }, knownTls)
  })
  const tls = await prepareNodeDirectory(directory, options, knownTls)
  const { tlsFiles } = directory.state
  if (options.tlsNames.length > 0 && !usesClusterCa(tls))
    throw new Error(
      '--tls-names is for the certificates of the cluster’s own CA, which this node does not use',
    )
  return { directory, tls, tlsFiles }
}

/**
 * Waits until the name at which the node listens resolves. A new node also checks its advertised name. If a
 * restart has the wrong `--host`, nothing is awaited, so that this mistake is reported at once.
 */
async function waitForOwnNames(
  directory: NodeDirectory,
  { host, binding, logger }: NodeOptions,
): Promise<void> {
  if (!directory.hasNode) await waitUntilNameResolves(host, logger)
  else if (directory.state.host !== host) return
  await waitUntilNameResolves(binding.host ?? host, logger)
}

/** Returns whether the node's host is a loopback address, and warns if its name does not show that. */
async function checkForLoopbackHost({ host, say }: NodeOptions): Promise<boolean> {
  const isLoopback = (await classifyHost(host)) === 'loopback'
  if (isLoopback && isIP(host) === 0 && host !== 'localhost')
    say(
      `The name ${host} is a loopback address here, so no other machine reaches this node. Correct /etc/hosts.`,
    )
  return isLoopback
}

/**
 * Adds a new node to the roster, stores its number in the directory, and returns that number. It first
 * finishes a move of the node or the founding of the cluster.
 */
async function enterRoster(
  client: CoordinatorClient,
  directory: NodeDirectory,
  options: NodeOptions,
): Promise<number> {
  const { say } = options
  const coordinatorState = directory.state.coordinator
  const waitingReportTimer = setTimeout(() => say(waitingText(directory)), NOT_READY_REPORT_DELAY_MS)
  if (directory.state.movedFrom !== null)
    await answerHealthChecksDuring(directory, options, () => finishMove(client, directory))
  if (coordinatorState === 'founding')
    await answerHealthChecksDuring(directory, options, () => finishFounding(client, directory))
  const number =
    directory.state.number ??
    (await retryOnSessionLossOrMissingZnode(() => addToRoster(client, directory.state)))
  clearTimeout(waitingReportTimer)
  directory.update({ number })
  return number
}

/** Starts the reconciler. If it finds that this node was removed, the node deletes the secret and stops. */
function startReconciler(
  { number, client, access, directory, child }: NodeParts,
  options: NodeOptions,
): EnsembleReconciler {
  const { logger, say } = options
  const onRemoved = async () => {
    await child.stop() // it would need the secret for a restart
    await deleteSecretAndConfirm(client, directory, options)
    say(`${removedNodeText(directory)}.`)
    options.requestStop()
  }
  return new EnsembleReconciler({
    number,
    client,
    access,
    directory,
    child,
    logger,
    say,
    onRemoved,
    onClone: options.onClone,
  })
}

function startServer(
  { number, directory, tls, tlsFiles, secret, source, child, client }: NodeParts,
  reconciler: EnsembleReconciler,
  options: NodeOptions,
): Promise<RunningDataServer> {
  const { logger, site, host, binding } = options
  const { ports } = directory.state
  const joinRoute = joinRequestRoute({ directory, client, tls, logger })
  return startDataServerInThisProcess({
    id: serverIdForNode(number),
    dataPath: directory.serverPath,
    host,
    binding,
    port: ports.port,
    httpPort: ports['http-port'],
    posts: { [JOIN_HTTP_PATH]: joinRoute },
    // With `?or-serving`, a server that serves without the coordinators counts as synced. That is ignored
    // until this node's coordinator has caught up, because a rolling update must wait for it.
    unsynced: (status, query) => {
      const acceptsServing = query.has('or-serving') && reconciler.view !== null && child.hasCaughtUp
      if (acceptsServing && servesWithoutCoordinators(status)) return null
      return whyNodeServerNotSynced(status) ?? reconciler.whyUnsynced
    },
    redisPort: ports['redis-port'],
    redisProxy: options.isRedisProxy,
    tableBytesMax: options.tableBytesMax,
    zone: options.zone,
    site,
    sessionTimeoutMs: null,
    coordinators: source.addresses(),
    coordinatorSource: source,
    clusterName: 'catenary',
    transport: 'tcp',
    secret,
    tls: tlsFiles,
    tlsNames: options.tlsNames,
    isNode: true,
    servesKeysOverHttp: true,
    version: packageVersion(),
    logger,
    onClone: options.onClone,
  })
}

/**
 * Answers `/healthz` while a step of the start waits. A new node answers only once it has its number. So if a
 * script waits for the answer before it starts the next node, the nodes are numbered in that order.
 */
async function answerHealthChecksDuring(
  directory: NodeDirectory,
  options: NodeOptions,
  step: () => Promise<void>,
): Promise<void> {
  if (!directory.hasNode || directory.state.number === null) return step()
  const port = portsAfterRestart(directory.state, options)['http-port']
  const listener = openStartListener(boundAddress(options.binding, { host: options.host, port }))
  await step().finally(listener.close)
}

/** Supplies the coordinators' current addresses. One of another cluster is refused, with one warning. */
function coordinatorSourceOf(directory: NodeDirectory, { logger }: NodeOptions): CoordinatorSource {
  const warnings = new Set<string>()
  return {
    addresses: () => coordinatorClientAddresses(directory.state.coordinators),
    refusalOf(theirClusterId, address) {
      const refusal = foreignCoordinatorRefusal(directory.state.clusterId, theirClusterId)
      const warning = `the coordinator at ${address} is skipped: ${refusal}`
      if (refusal !== null && !warnings.has(warning)) logger.warn(warning)
      warnings.add(warning)
      return refusal
    },
  }
}

/**
 * Deletes the secret of a removed node, and records that in the roster, where `catenary node remove` waits
 * for it.
 */
async function deleteSecretAndConfirm(
  client: CoordinatorClient,
  directory: NodeDirectory,
  { tokenFile, say }: NodeOptions,
): Promise<void> {
  try {
    directory.deleteSecret(tokenFile)
  } catch (error) {
    return say(`Delete ${directory.secretFile}, because it opens the cluster: ${asError(error).message}`)
  }
  say(`This node has deleted ${directory.secretFile}, and keeps its data.`)
  const passwords = FIRST_USERS.map(({ name }) => directory.passwordFile(name)).filter(existsSync)
  if (passwords.length > 0)
    say(
      `The first passwords may have no other copy, so they stay. Move ${passwords.join(' and ')} elsewhere.`,
    )
  const confirmed = retryOnSessionLossOrMissingZnode(() =>
    markRemovedInRoster(client, directory.state.number ?? 0, { hasDeletedSecret: true }),
  )
  // If the confirmation is lost, `catenary node remove` advises the operator to replace the secret.
  await Promise.race([confirmed.catch(() => {}), sleep(CONFIRM_TIMEOUT_MS, null, { ref: false })])
}

function waitingText({ state }: NodeDirectory): string {
  const addresses = coordinatorClientAddresses(state.coordinators)
  const names = state.coordinators.map(({ id }, i) => `${id} at ${addresses[i]}`)
  const text = `Not ready yet: waiting for the coordinators ${names.join(', ')}.`
  if (state.movedFrom === null) return text
  return `${text} If one of these addresses is outdated, stop all nodes, and run \`catenary node move\` on each, with all new addresses in --nodes.`
}

/**
 * Checks that no other copy of the directory is in use, and enters the node's new address into the roster.
 * It also raises the cluster's generation, so that a copy which stayed at the old address is ignored. Only
 * afterwards may the node give its new address to the ensemble, and start its server.
 */
async function finishMove(client: CoordinatorClient, directory: NodeDirectory): Promise<void> {
  if (directory.state.coordinator !== 'founding')
    await retryOnSessionLossOrMissingZnode(async () => {
      await refuseIfClusterHasOtherCopy(client, directory, directory.state.host)
      await addToRoster(client, directory.state)
      await changeClusterOptions(client, ({ generation = 0 }) => ({ generation: generation + 1 }))
    })
  directory.update({ movedFrom: null })
}

/**
 * Creates the roster, the first users and the first tokens. A start that was interrupted here does it again.
 */
async function finishFounding(client: CoordinatorClient, directory: NodeDirectory): Promise<void> {
  const users = await Promise.all(
    FIRST_USERS.map(async ({ name, role }) => {
      const password = readTrimmedUserFile(directory.passwordFile(name))
      if (password === null)
        throw new Error(`${directory.passwordFile(name)} is missing: write a new password into that file`)
      const record = await newPasswordRecord(password)
      return { name, json: userToJson({ grants: [{ role, prefix: asKey('') }], record }) }
    }),
  )
  const { firstTokens, host } = directory.state
  await retryOnSessionLossOrMissingZnode(async () => {
    const { data } = await client.getData(CLUSTER_ZNODE_PATHS.cluster) // fails until the manager has created it
    directory.update({ clusterId: clusterIdInZnodeData(data) })
    await addToRoster(client, directory.state)
    await client.ensurePath(CLUSTER_ZNODE_PATHS.users)
    for (const { name, json } of users)
      await client.create(userZnodePath(name), json).catch((error: unknown) => {
        if (!isCoordinatorError(error, 'NODE_EXISTS')) throw error
      })
    for (const token of firstTokens) await recordToken(client, { ...token, host })
  })
  directory.update({ coordinator: 'member' })
}

/**
 * Writes a token to `tokenFile` now, and again long before it expires. Returns the function that stops this.
 */
function startTokenFileRenewal(
  directory: NodeDirectory,
  client: CoordinatorClient,
  { tokenFile, host, logger }: NodeOptions,
): () => void {
  if (tokenFile === null) return () => {}
  let timer: NodeJS.Timeout | undefined
  const write = async () => {
    const record = newTokenRecord()
    try {
      await retryOnSessionLossOrMissingZnode(() => recordToken(client, { ...record, host }))
      if (directory.state.isRemoved) return
      writeFileAtomically(nodeStorage, tokenFile, `${directory.token(record)}\n`)
    } catch (error) {
      if (isCoordinatorError(error, 'CLOSED')) return
      logger.error({ reason: asError(error).message }, `--token-file ${tokenFile} cannot be written`)
    }
    timer = setTimeout(write, TOKEN_RENEWAL_INTERVAL_MS).unref()
  }
  void write()
  return () => clearTimeout(timer)
}
