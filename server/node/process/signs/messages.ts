/** The messages between a data server and its thread for signs of life (`sign-thread.ts`). */
import type { Address } from '../../../../protocol/transport.ts'
import type { OpenTransportOptions } from '../../../../transport/open-client.ts'
import type { TlsOptions } from '../../../../transport/tls-options.ts'

export type SignThreadOptions = Pick<OpenTransportOptions, 'transport' | 'cluster' | 'credentials'> & {
  readonly tls: TlsOptions | null
  /** Shared memory in which the main thread counts its ticks. */
  readonly ticks: Int32Array
}

export type ToSignThread =
  /** The process has a new certificate. */
  | { readonly type: 'tls'; readonly tls: TlsOptions }
  | {
      readonly type: 'sign'
      readonly server: string
      /** The address of `server`, which receives the sign. Null if none is known. */
      readonly address: Address | null
      /**
       * The sign, encoded without and with `isResponsive`. The thread sends `held` while long work
       * keeps the main thread from ticking, and `responsive` otherwise.
       */
      readonly payloads: { readonly held: Uint8Array; readonly responsive: Uint8Array }
    }
  /** The remaining messages concern one connection to a coordinator. `socket` is its number. */
  | { readonly type: 'dial'; readonly socket: number; readonly address: Address }
  | { readonly type: 'write'; readonly socket: number; readonly bytes: Uint8Array }
  /** Has the thread repeat this ping for a few seconds, while the process uses the CPU. */
  | { readonly type: 'keep-alive'; readonly socket: number; readonly ping: Uint8Array }
  | { readonly type: 'destroy'; readonly socket: number }

/** The events of a connection to a coordinator. `socket` is the number that `dial` gave it. */
export type FromSignThread =
  | { readonly type: 'connect'; readonly socket: number }
  | { readonly type: 'data'; readonly socket: number; readonly bytes: Uint8Array }
  | { readonly type: 'close'; readonly socket: number; readonly reason: string }
