/**
 * Asks each coordinator for its state with ZooKeeper's four-letter words `srvr` and `envi`, which need
 * neither a majority nor a session.
 */

import { ADMISSION_PROBLEMS, type AdmissionProblem } from '../../../coordinator/process/status.ts'
import { formatAddress } from '../../../protocol/address.ts'
import type { Address } from '../../../protocol/transport.ts'
import { dialSocket } from '../../../transport/dial-socket.ts'
import { outboundTlsFailureText } from '../../../transport/tls-mistakes.ts'
import type { TlsSource } from '../../../transport/tls-options.ts'

const ANSWER_TIMEOUT_MS = 2000
const ANSWER_BYTES_MAX = 4096

class ProbeTimeoutError extends Error {}

export interface CoordinatorProbeResult {
  /** The coordinator's address for clients, as `host:port`. */
  readonly client: string
  readonly answers: boolean
  /** Whether this coordinator knows a Raft leader, which means that a majority of the coordinators is up. */
  readonly serves: boolean
  /** The state in words for an operator, such as `leader`. */
  readonly state: string
  /** Set if the probe has timed out. The coordinator may be running, but busy or far away. */
  readonly isLate?: true
  /** The problem that keeps the coordinator from voting and acknowledging, if it reports one. */
  readonly admission?: AdmissionProblem
}

/**
 * Probes all coordinators in parallel. Each answer may take `timeoutMs`.
 * @returns their states, in the order of `addresses`.
 */
export const probeCoordinators = (
  addresses: readonly Address[],
  tls: TlsSource | null,
  timeoutMs = ANSWER_TIMEOUT_MS,
): Promise<CoordinatorProbeResult[]> =>
  Promise.all(addresses.map((address) => probeCoordinator(address, tls, timeoutMs)))

async function probeCoordinator(
  address: Address,
  tls: TlsSource | null,
  timeoutMs: number,
): Promise<CoordinatorProbeResult> {
  const client = formatAddress(address)
  const answer = await sendFourLetterWord(address, tls, 'srvr', timeoutMs)
  if (answer instanceof Error)
    return {
      client,
      answers: false,
      serves: false,
      state: `does not answer: ${outboundTlsFailureText(answer)}`,
      ...(answer instanceof ProbeTimeoutError && { isLate: true }),
    }
  const mode = /^Mode: (\w+)/m.exec(answer)?.[1]
  if (mode !== undefined) return { client, answers: true, serves: true, state: mode }
  // The answer has no error code, so match ZooKeeper's text, which our coordinators also send. Any other
  // answer counts as serving, in an unknown role.
  if (!answer.includes('not currently serving'))
    return { client, answers: true, serves: true, state: 'answers' }
  const reported = (await fetchCoordinatorEnvironment(address, tls)).get('catenary.admission')
  const admission = ADMISSION_PROBLEMS.find((problem) => problem === reported)
  if (admission === undefined)
    return { client, answers: true, serves: false, state: 'answers, but has no leader' }
  return {
    client,
    answers: true,
    serves: false,
    state: 'answers, but its directory is not admitted',
    admission,
  }
}

/** Returns what a coordinator reports about itself and its machine, by name. Empty if it reports nothing. */
export async function fetchCoordinatorEnvironment(
  address: Address,
  tls: TlsSource | null,
): Promise<ReadonlyMap<string, string>> {
  const answer = await sendFourLetterWord(address, tls, 'envi')
  const pairs = answer instanceof Error ? [] : answer.matchAll(/^([\w.]+)=(.*)$/gm)
  return new Map([...pairs].map(([, name = '', value = '']) => [name, value]))
}

function sendFourLetterWord(
  address: Address,
  tls: TlsSource | null,
  word: 'srvr' | 'envi',
  timeoutMs = ANSWER_TIMEOUT_MS,
): Promise<string | Error> {
  return new Promise((resolve) => {
    const socket = dialSocket(address, tls)
    let answer = ''
    const end = (result: string | Error) => {
      clearTimeout(timer)
      socket.destroy()
      resolve(result)
    }
    const timer = setTimeout(
      () => end(new ProbeTimeoutError(`no answer in ${timeoutMs / 1000} s`)),
      timeoutMs,
    )
    socket.on('error', end)
    socket.on('close', () => end(answer === '' ? new Error('it closed the connection') : answer))
    socket.on('data', (bytes) => {
      answer += bytes.toString('latin1')
      if (answer.length > ANSWER_BYTES_MAX) end(answer)
    })
    socket.write(word)
  })
}
