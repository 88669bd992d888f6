/**
 * A fuzz target in this process: a data server, a coordinator and all their listeners. It is for runs of
 * about a second.
 */
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { startCoordinator } from '../../coordinator/process/coordinator.ts'
import { openHttpListener } from '../../runtime/http/listener.ts'
import { createLinkAuthentication } from '../../runtime/security/link-authentication.ts'
import { ClusterSecret } from '../../runtime/security/secret.ts'
import { openDataDirectory } from '../../storage/directory/data-directory.ts'
import { ClosedReasons } from '../fuzz/closed-reasons.ts'
import { FuzzError, heldBy, type Target } from '../fuzz/target.ts'
import { collectGarbage } from './collect-garbage.ts'
import { startSoloServer } from './solo-server.ts'

const HOST = '127.0.0.1'
const CLUSTER = 'fuzz'
const COORDINATOR = 'coordinator-1'
/** A short timeout, so that the sessions of hostile clients expire soon. */
const SESSION_TIMEOUT_MS = 4000

function usedBytes(): number {
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}

export async function startSoloTarget({ secret }: { readonly secret: string | null }): Promise<Target> {
  // Earlier test files ran in this process, and what they left is not the target's memory. The first
  // collection only begins to free their buffers.
  collectGarbage()
  collectGarbage()
  const foreignBytes = usedBytes()
  const proof =
    secret === null ? null : createLinkAuthentication(new ClusterSecret(Buffer.from(secret)), null)
  const reasons = new ClosedReasons()
  const failures: Error[] = []
  const solo = await startSoloServer({
    native: {
      cluster: CLUSTER,
      proof,
      onProtocolError: (remote, reason) => reasons.add('n1', remote, reason),
    },
  })
  const http = await openHttpListener({
    host: HOST,
    port: 0,
    status: () => solo.server.status(),
    unhealthy: () => null,
    unready: () => null,
    metrics: { contentType: 'text/plain', text: () => Promise.resolve('') },
  })
  const directory = fs.mkdtempSync(join(tmpdir(), 'catenary-fuzz-'))
  const data = openDataDirectory({ path: join(directory, COORDINATOR), kind: 'coordinator', id: COORDINATOR })
  const member = await startCoordinator({
    id: COORDINATOR,
    clusterName: CLUSTER,
    data,
    fsync: 'never',
    ...(proof !== null && { proof }),
    members: [{ id: COORDINATOR, host: HOST, peerPort: 0, clientPort: 0 }],
    maxSessionTimeoutMs: SESSION_TIMEOUT_MS,
    fourLetterWords: ['*'],
    logger: pino({ level: 'warn' }, { write: (line) => reasons.addLine(COORDINATOR, line) }),
    onFailure: (error) => failures.push(error),
  })
  const port = solo.server.address?.port ?? 0
  const ports = {
    native: port,
    peer: member.peerAddress?.port ?? 0,
    http: http.port,
    redis: solo.listener.port,
    zookeeper: member.clientAddress.port,
  }
  return {
    cluster: CLUSTER,
    servers: [solo.server.id],
    coordinator: COORDINATOR,
    saysAll: true,
    credentials: proof?.credentials ?? null,
    port: (listener) => ports[listener],
    addresses: [`${HOST}:${port}`],
    reasons,
    checkLogs: () => {
      const [bug] = [...solo.bugs, ...failures]
      if (bug !== undefined) throw new FuzzError(`a server failed: ${bug}`, { cause: bug })
    },
    memory: () => ({ all: usedBytes() - foreignBytes }),
    held: () =>
      Promise.resolve({
        ...heldBy(member.status()),
        bytes: solo.listener.inputBytes,
        requests: solo.server.status().pendingRequests,
        sockets: process.getActiveResourcesInfo().filter((kind) => kind === 'TCPSocketWrap').length,
      }),
    close: async () => {
      await member.stop()
      data.close()
      fs.rmSync(directory, { recursive: true, force: true })
      await http.close()
      await solo.close()
    },
  }
}
