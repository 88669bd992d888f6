/**
 * Runs the container of a pod in namespaces of its own, as its manifest and Containerfile describe it: with
 * the image's entrypoint as process 1, another user, a read-only root, and the pod's volumes. The image's
 * files are this checkout and this machine's programs.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { mkdirSync, readFileSync, readlinkSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { quoteForShell } from '../../runtime/shell-word.ts'
import type { ProcessHost } from '../../server/node/local/local-cluster.ts'

const ROOT = join(import.meta.dirname, '../..')
const ENTRYPOINT: string[] = JSON.parse(
  /^ENTRYPOINT (.*)/m.exec(readFileSync(join(ROOT, 'Containerfile'), 'utf8'))?.[1] ?? '',
)

export interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string }
  readonly initialDelaySeconds?: number
  readonly periodSeconds: number
  readonly timeoutSeconds: number
  readonly failureThreshold: number
}

interface Container {
  readonly args: readonly string[]
  readonly command?: readonly string[]
  readonly env?: readonly { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[]
  readonly ports?: readonly { readonly name: string; readonly containerPort: number }[]
  readonly volumeMounts?: readonly { name: string; mountPath: string; readOnly?: boolean }[]
  readonly livenessProbe?: Probe
  readonly readinessProbe?: Probe
}

/** The fields of a pod that the emulation obeys. */
export interface Pod {
  readonly metadata: {
    readonly name: string
    readonly namespace: string
    readonly uid: string
    readonly labels?: Readonly<Record<string, string>>
    readonly deletionTimestamp?: string
  }
  readonly spec: {
    readonly subdomain?: string
    readonly restartPolicy: 'Always' | 'Never'
    readonly terminationGracePeriodSeconds: number
    readonly securityContext: {
      readonly runAsUser: number
      readonly runAsGroup: number
      readonly fsGroup: number
    }
    readonly containers: readonly [Container]
    readonly volumes?: readonly {
      readonly name: string
      readonly persistentVolumeClaim?: { readonly claimName: string }
      readonly secret?: { readonly secretName: string; readonly defaultMode: number }
    }[]
  }
}

export const domainOf = (namespace: string) => `${namespace}.svc.cluster.local`

export class EmulatedPod {
  readonly pod: Pod
  readonly address: string
  output = ''
  readonly #start: readonly string[]
  /** The words that run a program as the container's user, with its variables. */
  readonly #asUser: readonly string[]
  #child: ChildProcess | null = null

  /** @param place.volumes - the folder of each volume, by its name. */
  constructor(
    pod: Pod,
    place: { folder: string; site: ProcessHost; nameServer: string; volumes: ReadonlyMap<string, string> },
  ) {
    this.pod = pod
    this.address = place.site.host
    const [container] = pod.spec.containers
    const env = variablesOf(pod)
    const { runAsUser, runAsGroup, fsGroup } = pod.spec.securityContext
    this.#asUser = [
      ...[
        'setpriv',
        `--reuid=${runAsUser}`,
        `--regid=${runAsGroup}`,
        `--groups=${fsGroup}`,
        '--no-new-privs',
      ],
      ...['env', '-i', '-C', '/catenary', ...Object.entries(env).map((pair) => pair.join('='))],
    ]
    const line = [...(container.command ?? ENTRYPOINT), ...container.args].map((word) => expand(word, env))
    const root = join(place.folder, 'root')
    const setUp = this.#prepareRoot(root, place)
    this.#start = [
      ...(place.site.launcher ?? []),
      ...['unshare', '--mount', '--uts', '--pid', '--fork', '--kill-child', 'sh', '-ec', setUp, 'sh'],
      ...['chroot', root, ...this.#asUser, ...line],
    ]
  }

  /** Writes the root folder, and returns the commands that mount everything in it. */
  #prepareRoot(root: string, place: ConstructorParameters<typeof EmulatedPod>[1]): string {
    const { metadata, spec } = this.pod
    const domain = domainOf(metadata.namespace)
    const mounts = [
      ...['/usr', '/bin', '/sbin', '/lib', '/lib64'].map((path) => ({
        from: path,
        to: path,
        readOnly: true,
      })),
      { from: dirname(realpathSync(process.execPath)), to: '/node', readOnly: true },
      { from: ROOT, to: '/catenary', readOnly: true },
      { from: '/dev', to: '/dev', readOnly: false },
      ...(spec.containers[0].volumeMounts ?? []).map(({ name, mountPath: to, readOnly }) => {
        return { from: place.volumes.get(name) ?? '', to, readOnly }
      }),
    ]
    for (const path of ['etc', 'proc', 'commands', ...mounts.map(({ to }) => to)])
      mkdirSync(join(root, path), { recursive: true })
    symlinkSync('/catenary/test/deploy/catenary.sh', join(root, 'commands/catenary'))
    const own = `${this.address} ${metadata.name}.${spec.subdomain}.${domain} ${metadata.name}`
    writeFileSync(join(root, 'etc/hosts'), `127.0.0.1 localhost\n${own}\n`)
    const search = `search ${domain} svc.cluster.local cluster.local\noptions ndots:5`
    writeFileSync(join(root, 'etc/resolv.conf'), `nameserver ${place.nameServer}\n${search}\n`)
    const at = (path: string) => quoteForShell(join(root, path))
    return [
      `hostname ${metadata.name}`,
      `mount --bind -o ro ${at('')} ${at('')}`,
      ...mounts.map(
        ({ from, to, readOnly }) =>
          `[ ! -e ${quoteForShell(from)} ] || mount --bind ${readOnly ? '-o ro' : ''} ${quoteForShell(from)} ${at(to)}`,
      ),
      `mount -t proc proc ${at('proc')}`,
      'exec "$@"',
    ].join('\n')
  }

  /** Runs the container once. Resolves when it has ended. */
  run(): Promise<unknown> {
    const [program = '', ...words] = this.#start
    const child = spawn(program, words)
    this.#child = child
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => {
        this.output += chunk
      })
    return new Promise((resolve) => child.once('close', resolve))
  }

  /** Whether the container has ended with status 0. */
  get hasSucceeded(): boolean {
    return this.#child?.exitCode === 0
  }

  /** The id of the container's process 1 on this machine, or null if it does not run. */
  get pid(): number | null {
    try {
      const outer = this.#child?.pid
      const pid = Number.parseInt(readFileSync(`/proc/${outer}/task/${outer}/children`, 'utf8'), 10)
      // Until it has changed its root, the process is still the shell that mounts the container's files.
      return readlinkSync(`/proc/${pid}/root`) === '/' ? null : pid
    } catch {
      return null
    }
  }

  signal(signal: NodeJS.Signals): void {
    const { pid } = this
    if (pid === null) this.#child?.kill('SIGKILL')
    else process.kill(pid, signal)
  }

  /** Does what `kubectl exec` does. */
  exec(line: readonly string[]): Promise<{ status: unknown; output: string }> {
    const enter = ['--target', `${this.pid}`, '--mount', '--net', '--pid', '--uts', '--root']
    return new Promise((resolve) =>
      execFile('nsenter', [...enter, ...this.#asUser, ...line], (error, out, errors) =>
        resolve({ status: error?.code ?? 0, output: out + errors }),
      ),
    )
  }

  async passes({ httpGet: { path, port }, timeoutSeconds }: Probe): Promise<boolean> {
    const number = this.pod.spec.containers[0].ports?.find(({ name }) => name === port)?.containerPort
    const signal = AbortSignal.timeout(timeoutSeconds * 1000)
    const answer = fetch(`http://${this.address}:${number}${path}`, {
      signal,
      headers: { connection: 'close' },
    })
    return answer.then(
      async (response) => (await response.text()) !== '' && response.ok,
      () => false,
    )
  }
}

function variablesOf({ metadata, spec }: Pod): Record<string, string> {
  const env: Record<string, string> = { PATH: '/commands:/node:/usr/sbin:/usr/bin:/bin', HOME: '/home/node' }
  const fields = new Map([
    ['metadata.name', metadata.name],
    ['metadata.namespace', metadata.namespace],
  ])
  for (const { name, value = '', valueFrom } of spec.containers[0].env ?? [])
    env[name] =
      valueFrom === undefined ? expand(value, env) : (fields.get(valueFrom.fieldRef.fieldPath) ?? '')
  return env
}

const expand = (text: string, env: Readonly<Record<string, string>>): string =>
  text.replace(/\$\((\w+)\)/g, (whole, name: string) => env[name] ?? whole)
