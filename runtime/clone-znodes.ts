/**
 * The znodes by which a server finds out that it is a clone: another server runs with a copy of its data
 * directory (docs/internals/nodes.md). A registration alone does not show that, because it outlives a
 * killed server. So a starting server writes a challenge, which only a running server answers.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import * as v from 'valibot'
import type { CoordinatorClient } from '../client/coordinator/api.ts'
import { isCoordinatorError } from '../client/coordinator/errors.ts'
import { crashOnBug } from '../client/crash-on-bug.ts'
import type { ServerRegistration } from '../protocol/cluster.ts'
import { parseJsonWithSchema, type SchemaOutput } from '../protocol/json.ts'
import { nullIfNoNode } from './cluster-session.ts'
import { CLUSTER_ZNODE_PATHS, serverRegistrationFromJson, serverRegistrationPath } from './cluster-znodes.ts'

type Challenge = SchemaOutput<typeof challengeSchema>
const challengeSchema = v.object({
  /** The host of the starting server, which may be a clone. */
  host: v.string(),
  /** The `copyId` of the registered server. */
  original: v.string(),
  isAnswered: v.boolean(),
})

interface ServerCopy {
  readonly server: string
  /** An id that differs between copies of the server's data directory. */
  readonly copyId: string
}

const POLL_MS = 50
const challengePath = (server: string) => `${CLUSTER_ZNODE_PATHS.clones}/${server}`
const decoder = new TextDecoder()
const parseChallenge = (data: Uint8Array) => parseJsonWithSchema(challengeSchema, decoder.decode(data))

/**
 * Returns the registration of a server that runs under our name with another copy of our directory, or null.
 * If such a server is registered, this waits until it answers or its session expires.
 */
export async function findRunningOriginal(
  client: CoordinatorClient,
  { server, copyId, host }: ServerCopy & { readonly host: string },
): Promise<ServerRegistration | null> {
  const path = challengePath(server)
  // `challengedCopyId` is empty until we have written a challenge.
  for (let challengedCopyId = ''; ; await sleep(POLL_MS)) {
    const znode = await readIfExists(client, serverRegistrationPath(server))
    const registered = znode && serverRegistrationFromJson(decoder.decode(znode.data))
    if (registered?.copyId === undefined || registered.copyId === copyId) return null
    // Read the challenge only after we have written it, so that an answer to an old one does not count.
    const challengeZnode = challengedCopyId === registered.copyId ? await readIfExists(client, path) : null
    const written = challengeZnode && parseChallenge(challengeZnode.data)
    if (written?.original === registered.copyId) {
      if (written.isAnswered) return registered
      continue
    }
    const challenge: Challenge = { host, original: registered.copyId, isAnswered: false }
    await client.ensurePath(path)
    await client.setData(path, JSON.stringify(challenge))
    challengedCopyId = registered.copyId
  }
}

/**
 * Answers the challenges to this server for as long as the session lasts.
 * @param onClone - called after each answer, with the host of the clone.
 */
export function answerCloneChallenges(
  client: CoordinatorClient,
  { server, copyId }: ServerCopy,
  onClone: (host: string) => void,
): void {
  const path = challengePath(server)
  const answer = async () => {
    for (;;) {
      try {
        const { data, stat } = await client.getData(path)
        const challenge = parseChallenge(data)
        if (challenge?.original !== copyId || challenge.isAnswered) return
        await client.setData(path, JSON.stringify({ ...challenge, isAnswered: true }), stat.version)
        return onClone(challenge.host)
      } catch (error) {
        if (!isCoordinatorError(error)) throw error
        // Only a lost connection is worth a retry. If the znode has changed, the watch calls us again. If the
        // session has ended, the challenged registration is gone, too.
        if (error.code !== 'CONNECTION_LOSS') return
      }
    }
  }
  client.watchData(path, (znode) => {
    if (znode !== null) answer().catch(crashOnBug)
  })
}

export interface RefusedClone {
  readonly server: string
  readonly host: string
  /** The `copyId` of the server that was running then. */
  readonly original: string
  readonly atWallMs: number
}

/** Returns the last refused clone of each server. */
export async function readRefusedClones(client: CoordinatorClient): Promise<RefusedClone[]> {
  if ((await client.exists(CLUSTER_ZNODE_PATHS.clones)) === null) return []
  const clones: RefusedClone[] = []
  for (const server of await client.getChildren(CLUSTER_ZNODE_PATHS.clones)) {
    const znode = await readIfExists(client, challengePath(server))
    const challenge = znode && parseChallenge(znode.data)
    if (znode && challenge?.isAnswered)
      clones.push({ server, host: challenge.host, original: challenge.original, atWallMs: znode.stat.mtime })
  }
  return clones
}

const readIfExists = (client: CoordinatorClient, path: string) => nullIfNoNode(client.getData(path))
