/** The clients of a run: their requests, the answers, and the order of both. */
import type { HistoryOperation, KvInput, KvOutput } from '../../sim/checker/operations.ts'

export interface GraderClientRequest {
  readonly id: number
  readonly client: string
  /** The replica that gets the request. */
  readonly at: string
  readonly key: string
  /** The value that a put writes, or null if the request is a get. */
  readonly put: string | null
  /** The logical time at which the request began. Each request and each answer advances that time by one. */
  readonly call: number
  /** A request is `open` while it waits for an answer, and `lost` if its replica crashed meanwhile. */
  state: 'open' | 'answered' | 'refused' | 'lost'
  /** The value in the answer, or null if there is none. */
  value: string | null
  /** The logical time of the answer or refusal, or infinity until then. */
  returned: number
}

export class GraderClients {
  readonly requests: GraderClientRequest[] = []
  #logicalTime = 0

  /** Starts a request from the first client that is not waiting for an answer. */
  startRequest(type: 'put' | 'get', { at, key }: { at: string; key: string }): GraderClientRequest {
    let number = 1
    while (this.requests.some((request) => request.client === `client-${number}` && isWaiting(request)))
      number++
    const client = `client-${number}`
    const id = this.requests.length + 1
    const request: GraderClientRequest = {
      id,
      client,
      at,
      key,
      put: type === 'put' ? `v${id}` : null,
      call: ++this.#logicalTime,
      state: 'open',
      value: null,
      returned: Number.POSITIVE_INFINITY,
    }
    this.requests.push(request)
    return request
  }

  /** @returns null if no client waits for this request. */
  finishRequest(id: number, state: 'answered' | 'refused', value: string | null): GraderClientRequest | null {
    const request = this.requests[id - 1]
    if (request === undefined || !isWaiting(request)) return null
    return Object.assign(request, { state, value, returned: ++this.#logicalTime })
  }

  /** Marks the open requests at a crashed replica as lost. They may still have been executed. */
  markLostAt(at: string): void {
    for (const request of this.requests)
      if (request.at === at && request.state === 'open') request.state = 'lost'
  }

  get open(): readonly GraderClientRequest[] {
    return this.requests.filter(({ state }) => state === 'open')
  }

  /** The history for the checker. Refused requests did not happen, so they are left out. */
  history(): HistoryOperation<KvInput, KvOutput>[] {
    return this.requests
      .filter(({ state }) => state !== 'refused')
      .map(({ id, client, key, put, call, state, value, returned }) => {
        const input: KvInput = put === null ? { f: 'get', key } : { f: 'put', key, value: put }
        const observed: KvOutput = put === null ? { found: value === null ? null : { value } } : {}
        return {
          id,
          process: client,
          input,
          output: state === 'answered' ? observed : null,
          call,
          return: returned,
        }
      })
  }
}

/** A client whose request was lost waits for ever, because the checker allows it only one open request. */
const isWaiting = ({ state }: GraderClientRequest) => state === 'open' || state === 'lost'

export const describeGraderRequest = ({ id, key, put }: GraderClientRequest): string =>
  put === null ? `get ${key} (#${id})` : `put ${key}=${put} (#${id})`
