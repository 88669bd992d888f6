/** The requests on the fast path, by call id. The ids are consecutive, so a ring can replace a slower map. */
export class CallRing<Request extends { readonly call: number }> {
  count = 0
  readonly #requests: (Request | null)[]

  constructor(size: number) {
    this.#requests = new Array<Request | null>(size).fill(null)
  }

  /** Whether a request with this call can be added. If not, the request must go through the state machine. */
  hasRoomFor(call: number): boolean {
    return this.#requests[call % this.#requests.length] === null
  }

  get(call: number): Request | null {
    const request = this.#requests[call % this.#requests.length] ?? null
    return request?.call === call ? request : null
  }

  add(request: Request): void {
    this.#requests[request.call % this.#requests.length] = request
    this.count++
  }

  remove({ call }: Request): void {
    this.#requests[call % this.#requests.length] = null
    this.count--
  }

  /** Returns the requests for which `isWanted` holds, oldest first. */
  filter(isWanted: (request: Request) => boolean): Request[] {
    const found: Request[] = []
    for (const request of this.#requests) if (request !== null && isWanted(request)) found.push(request)
    return found.sort((a, b) => a.call - b.call)
  }
}
