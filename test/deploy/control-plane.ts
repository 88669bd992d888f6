/** Runs a real kube-apiserver, with its etcd and the controllers of StatefulSets and Jobs, on loopback. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { openSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { expect } from 'vitest'
import { findFreePorts } from '../../server/node/process/free-ports.ts'

const TOKEN = 'test'
const CONTROLLERS = 'statefulset,job,serviceaccount,pvc-protection,disruption'
const PACKAGES = ['kubernetes-server', 'kubernetes-client', 'etcd']

export class ControlPlane {
  /** The variables with which a shell finds `kubectl`, and `kubectl` this cluster. */
  readonly env: Readonly<Record<string, string>>
  readonly #folder: string
  readonly #port: number
  readonly #children: ChildProcess[] = []

  private constructor(folder: string, port: number) {
    this.#folder = folder
    this.#port = port
    const PATH = `${join(folder, 'programs/bin')}:${process.env['PATH']}`
    this.env = { PATH, KUBECONFIG: join(folder, 'config'), HOME: folder }
  }

  /** Installs the programs from conda-forge into `folder`, and starts them. The caller must `stop` them. */
  static async start(folder: string, onCreated: (plane: ControlPlane) => void): Promise<ControlPlane> {
    const install = ['create', '-y', '-q', '-p', join(folder, 'programs'), '-c', 'conda-forge', ...PACKAGES]
    await promisify(execFile)('micromamba', install)
    const [port = 0, etcdPort, etcdPeerPort] = await findFreePorts(3)
    const plane = new ControlPlane(folder, port)
    onCreated(plane)
    plane.#writeFiles()
    const etcd = `http://127.0.0.1:${etcdPort}`
    plane.#start('etcd', {
      'listen-client-urls': etcd,
      'advertise-client-urls': etcd,
      'listen-peer-urls': `http://127.0.0.1:${etcdPeerPort}`,
    })
    plane.#start('kube-apiserver', {
      'etcd-servers': etcd,
      'cert-dir': 'certificates',
      'bind-address': '127.0.0.1',
      'advertise-address': '192.0.2.1',
      'secure-port': port,
      'endpoint-reconciler-type': 'none',
      'service-cluster-ip-range': '10.96.0.0/24',
      'token-auth-file': 'tokens',
      'service-account-issuer': 'test',
      'service-account-key-file': 'account.key',
      'service-account-signing-key-file': 'account.key',
    })
    const namespaces = () => plane.call('GET', 'namespaces/default').catch(String)
    await expect.poll(namespaces, { timeout: 180_000, interval: 1000 }).toHaveProperty('metadata')
    plane.#start('kube-controller-manager', {
      kubeconfig: 'config',
      'leader-elect': false,
      'secure-port': 0,
      controllers: CONTROLLERS,
    })
    return plane
  }

  #writeFiles(): void {
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    const cluster = { server: `https://127.0.0.1:${this.#port}`, 'insecure-skip-tls-verify': true }
    const config = {
      clusters: [{ name: 'test', cluster }],
      users: [{ name: 'test', user: { token: TOKEN } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test',
    }
    writeFileSync(join(this.#folder, 'account.key'), privateKey.export({ type: 'sec1', format: 'pem' }))
    writeFileSync(join(this.#folder, 'tokens'), `${TOKEN},admin,1,system:masters\n`)
    writeFileSync(join(this.#folder, 'config'), JSON.stringify(config))
  }

  #start(program: string, options: Readonly<Record<string, string | number | boolean>>): void {
    const words = Object.entries(options).map(([name, value]) => `--${name}=${value}`)
    const log = openSync(join(this.#folder, `${program}.log`), 'w')
    this.#children.push(
      spawn(program, words, { cwd: this.#folder, env: this.env, stdio: ['ignore', log, log] }),
    )
  }

  /** Calls the core API. @throws unless that succeeds. */
  async call<Result>(method: string, path: string, body?: object): Promise<Result> {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json'
    const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': type }
    const text = JSON.stringify(body) ?? ''
    const sent = request(`https://127.0.0.1:${this.#port}/api/v1/${path}`, {
      method,
      headers: { ...headers, 'content-length': Buffer.byteLength(text) },
      rejectUnauthorized: false,
    })
    const [response] = await once(sent.end(text), 'response')
    const answer = await json(response)
    if (response.statusCode >= 300) throw new Error(`${method} ${path}: ${JSON.stringify(answer)}`)
    return answer as Result
  }

  async stop(): Promise<void> {
    const running = this.#children.filter((child) => child.kill('SIGKILL'))
    await Promise.all(running.map((child) => once(child, 'exit')))
  }
}
