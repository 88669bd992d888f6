import type { Transport, TransportEvents } from '../protocol/transport.ts'
import type { OpenTransport } from './survey.ts'

/**
 * One transport that has several users in turn. In `connect`, the engine takes it over from the survey, so
 * that the client need not log in again. No user may refer to a payload once `onPayload` has returned.
 */
export class SharedTransport {
  readonly #transport: ReturnType<OpenTransport>
  #user: TransportEvents | null = null

  constructor(open: OpenTransport) {
    this.#transport = open({
      borrowsPayloads: true,
      onPayload: (from, payload, principal) => this.#user?.onPayload(from, payload, principal),
      onUp: (...event) => this.#user?.onUp?.(...event),
      onDown: (...event) => this.#user?.onDown(...event),
      onRefused: (...event) => this.#user?.onRefused?.(...event),
      onLoginRefused: (...event) => this.#user?.onLoginRefused?.(...event),
      onProtocolError: (...event) => this.#user?.onProtocolError?.(...event),
    })
  }

  /** Returns the transport, whose events go to `user` from now on. */
  readonly takeOver = (user: TransportEvents): Promise<Transport> | Transport => {
    this.#user = user
    return this.#transport
  }

  async close(): Promise<void> {
    await (await this.#transport).close()
  }
}
