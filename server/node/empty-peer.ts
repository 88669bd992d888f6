/** Runs a node that has `--peers` and an empty directory, until it has founded a cluster or can join one. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { formatAddress } from '../../protocol/address.ts'
import { asError } from '../../runtime/as-error.ts'
import { boundAddress } from '../../runtime/binding.ts'
import { openHttpListener, type RouteHandler } from '../../runtime/http/listener.ts'
import { deriveZnodeAuthAndAcl } from '../../runtime/security/znode-access.ts'
import { readClusterMetadata } from './cluster/cluster-metadata.ts'
import type { NodeListeners } from './dial-back.ts'
import {
  type AuthenticatedJoinRequest,
  authenticateJoinRequest,
  JOIN_HTTP_PATH,
  JOIN_REQUEST_BYTES_MAX,
  type JoinDecision,
  readHttpBody,
} from './join-messages.ts'
import { askPeers, describeAnswer, type Peers } from './peers.ts'
import { removeNode } from './remove-node.ts'
import { readEnsembleAndRoster, serverIdForNode } from './roster.ts'
import { countWorkingCoordinators, withTemporarySession } from './sessions.ts'
import { type JoinToken, PEER_TOKEN } from './token.ts'

interface EmptyPeerParts {
  readonly peers: Peers
  readonly listeners: NodeListeners
  /** Writes the directory of a new cluster's first node. */
  readonly foundCluster: () => void
  /** Joins through the peer of this token, and writes the directory. */
  readonly join: (token: JoinToken) => Promise<unknown>
  /** Prints a message for the operator. */
  readonly say: (text: string) => void
}

const RETRY_MS = 1000
const REMOVAL_TIMEOUT_MS = 30_000

export class EmptyPeer {
  readonly #parts: EmptyPeerParts
  /** The state never returns to `empty`, because a node that has met a cluster may be about to join it. */
  #state: 'empty' | 'joining' | 'founded' = 'empty'
  #waitReason = 'this node is starting'

  constructor(parts: EmptyPeerParts) {
    this.#parts = parts
  }

  /** Resolves when the node's directory is written. Until then, `say` and `/syncedz` report why it waits. */
  async run(): Promise<void> {
    for (;;) {
      const token = await this.#listenUntilReadyToJoin()
      if (token === null) return
      // The listener is closed now, because the join itself listens on all ports (dial-back.ts).
      try {
        await this.#parts.join(token)
        return
      } catch (error) {
        this.#reportWaiting(asError(error).message)
      }
      await sleep(RETRY_MS)
    }
  }

  /** Returns the token for a join, or null if this node has founded the cluster. */
  async #listenUntilReadyToJoin(): Promise<JoinToken | null> {
    const { listeners, peers } = this.#parts
    const listener = await openHttpListener({
      ...boundAddress(listeners.binding, { host: listeners.host, port: listeners.ports['http-port'] }),
      tls: peers.tls,
      // The node has no users, status or metrics yet. It only answers health checks and requests of peers.
      logins: { users: { find: () => null }, check: async () => 'refused' },
      status: () => ({}),
      metrics: { contentType: 'text/plain', text: async () => '' },
      unhealthy: () => null,
      unready: () => this.#waitReason,
      posts: { [JOIN_HTTP_PATH]: this.#onRequest },
    })
    try {
      while (this.#state !== 'founded') {
        const token = await this.#prepareJoin().catch((error) => {
          this.#reportWaiting(asError(error).message)
          return null
        })
        if (token) return token
        await sleep(RETRY_MS)
      }
      return null
    } finally {
      await listener.close()
    }
  }

  #reportWaiting(reason: string): void {
    if (reason !== this.#waitReason && this.#state !== 'founded')
      this.#parts.say(`Waiting to join: ${reason}.`)
    this.#waitReason = reason
  }

  /**
   * Finds the cluster, and removes from it any former node that had this node's address.
   * @returns the token for a join, or null if this node has founded the cluster meanwhile.
   * @throws if the node cannot join yet. The message says what it waits for.
   */
  async #prepareJoin(): Promise<JoinToken | null> {
    const { peers } = this.#parts
    const answers = await askPeers(peers)
    if (this.#state === 'founded') return null
    const clusterNodes = answers.flatMap(({ decision, token }) =>
      decision.type === 'admitted' && token ? { ...decision, token } : [],
    )
    // Choose at random, so that the retries do not all go to a peer through which the join fails.
    const chosen = clusterNodes[Math.floor(Math.random() * clusterNodes.length)]
    if (chosen === undefined) {
      const reasons = answers.filter(({ decision }) => decision.type !== 'empty').map(describeAnswer)
      throw new Error(
        reasons.join('; ') || 'all peers are empty. For a new cluster, run `catenary node init` once',
      )
    }
    this.#state = 'joining'
    if (clusterNodes.some(({ clusterId }) => clusterId !== chosen.clusterId))
      throw new Error('the peers belong to several clusters: see `catenary health`')
    const access = { ...deriveZnodeAuthAndAcl(peers.secret), tls: peers.tls.dial }
    const cluster = { clusterId: chosen.clusterId, access }
    const removal = await withTemporarySession(
      { ...cluster, members: chosen.coordinators, timeoutMs: REMOVAL_TIMEOUT_MS },
      (client) => this.#removeFormerNodes(client, cluster),
    )
    const hasTimedOut = removal === null
    if (hasTimedOut) throw new Error('the coordinators do not answer. A majority of them must run')
    return chosen.token
  }

  /** Removes the nodes that the roster has at this node's address. They have lost their directories. */
  async #removeFormerNodes(
    client: CoordinatorClient,
    cluster: Parameters<typeof countWorkingCoordinators>[1],
  ): Promise<void> {
    const { listeners, say } = this.#parts
    const { roster } = await readEnsembleAndRoster(client)
    // An old record of the roster has no port. Its host alone then decides.
    for (const { number, host, port = listeners.ports.port, isRemoved } of roster) {
      if (isRemoved || host !== listeners.host || port !== listeners.ports.port) continue
      const name = serverIdForNode(number)
      if ((await readClusterMetadata(client)).servers.has(name))
        throw new Error(`${name} had this address, and still has its session`)
      await removeNode(client, {
        number,
        acceptsOneCopy: false,
        countWorking: (rows) => countWorkingCoordinators(rows, cluster),
        // Throw instead of waiting. The message is shown as the reason to wait, and the removal is retried.
        awaitDrain: async (describe) => {
          const left = describe(await readClusterMetadata(client))
          if (left !== null) throw new Error(left)
        },
      })
      say(
        `${name} had this address, and has lost its directory. It is removed, and this node takes its place.`,
      )
    }
  }

  readonly #onRequest: RouteHandler = async (request, response) => {
    const text = (await readHttpBody(request, JOIN_REQUEST_BYTES_MAX)) ?? ''
    const checked = authenticateJoinRequest(text, {
      secret: this.#parts.peers.secret,
      cluster: PEER_TOKEN.cluster,
    })
    if (checked.type === 'refused')
      return void response.writeHead(403, { connection: 'close' }).end(checked.reason)
    const decision = await this.#decide(checked).catch(
      (error): JoinDecision => ({ type: 'problem', problem: asError(error).message }),
    )
    response.end(checked.reply(decision))
  }

  /** Answers a peer that asks whether this node is empty, or an operator's request to found a cluster. */
  async #decide({ application }: AuthenticatedJoinRequest): Promise<JoinDecision> {
    const { peers, listeners, foundCluster } = this.#parts
    const checkEmpty = () => {
      if (this.#state !== 'empty')
        throw new Error(`it has ${this.#state === 'joining' ? 'met' : 'founded'} a cluster`)
    }
    checkEmpty()
    if (!application.founds) return { type: 'empty' }
    const own = formatAddress({ host: listeners.host, port: listeners.ports['http-port'] })
    const [firstPeer] = peers.addresses.map(formatAddress)
    if (own !== firstPeer)
      throw new Error(`only the first of its --peers may found a cluster, and it is ${own}`)
    const others = (await askPeers(peers)).filter(({ decision }) => decision.type !== 'empty')
    if (others.length > 0)
      throw new Error(
        `not every peer has answered that it is empty. ${others.map(describeAnswer).join('; ')}`,
      )
    checkEmpty() // another request may have been faster
    foundCluster()
    this.#state = 'founded'
    return { type: 'founded' }
  }
}
