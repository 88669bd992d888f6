/** Libraries of functions, which the coordinators keep in one znode and every server follows. */
import type { CoordinatorClient, Stop, Znode } from '../../../client/coordinator/api.ts'
import { type CoordinatorErrorCode, isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { PATHS } from '../../cluster-znodes.ts'
import type { Logger } from '../../logger.ts'
import {
  checked,
  type Libraries,
  type Library,
  type LibraryKeeper,
  learnLibraries,
  libraryOf,
} from './libraries.ts'
import { ReplyError } from './reply-error.ts'

/** A change is tried this often, because somebody else may change the libraries at the same time. */
const TRIES_MAX = 10

export class ClusterLibraries implements LibraryKeeper {
  readonly #logger: Logger
  #client: CoordinatorClient | null = null
  #stop: Stop = () => {}

  constructor(logger: Logger) {
    this.#logger = logger
  }

  follow(client: CoordinatorClient): void {
    this.#stop()
    this.#client = client
    this.#stop = client.watchData(PATHS.functions, (znode) => {
      try {
        learnLibraries(librariesIn(znode))
      } catch (error) {
        if (!(error instanceof ReplyError)) throw error
        this.#logger.error({ znode: PATHS.functions }, `functions stay as they were: ${error.message}`)
      }
    })
  }

  async change(update: (libraries: Map<string, Library>) => void): Promise<void> {
    const path = PATHS.functions
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const znode = await this.#ask((client) => client.getData(path), 'NO_NODE')
      const libraries = new Map(librariesIn(znode))
      update(libraries)
      const data = JSON.stringify([...checked(libraries).values()].map(({ code }) => code))
      const done =
        znode === null
          ? await this.#ask((client) => client.create(path, data), 'NODE_EXISTS')
          : await this.#ask((client) => client.setData(path, data, znode.stat.version), 'BAD_VERSION')
      if (done !== null) return learnLibraries(libraries)
    }
    throw new ReplyError('ERR others change the functions all the time; nothing has changed')
  }

  /**
   * Sends a request with the present session, which a change of the session timeout may replace at any time.
   *
   * @returns null for the expected error.
   * @throws {ReplyError} it has failed in another way.
   */
  async #ask<Result>(
    request: (client: CoordinatorClient) => Promise<Result>,
    expected: CoordinatorErrorCode,
  ): Promise<Result | null> {
    const client = this.#client
    if (client === null) throw new ReplyError('ERR no coordinator answers; nothing has changed')
    try {
      return await request(client)
    } catch (error) {
      if (!isCoordinatorError(error)) throw error
      if (error.code === expected) return null
      if (error.outcome !== 'definite')
        throw new ReplyError(`UNCERTAIN the functions may have changed or not: ${error.message}`)
      if (error.code === 'CLOSED' && this.#client !== client) return this.#ask(request, expected)
      throw new ReplyError(`ERR no function has changed: ${error.message}`)
    }
  }
}

/** Reads the libraries in their znode. @throws {ReplyError} somebody has written something else there. */
function librariesIn(znode: Znode | null): Libraries {
  if (znode === null) return new Map()
  const codes = textsIn(Buffer.from(znode.data).toString('utf8'))
  return new Map(codes.map(libraryOf).map((library) => [library.name, library]))
}

function textsIn(json: string): readonly string[] {
  try {
    const data: unknown = JSON.parse(json)
    if (Array.isArray(data) && data.every((text): text is string => typeof text === 'string')) return data
  } catch {
    // The error below says it.
  }
  throw new ReplyError(`ERR ${PATHS.functions} holds no list of libraries`)
}
