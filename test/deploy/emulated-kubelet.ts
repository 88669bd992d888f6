/**
 * Does the work of the scheduler, the kubelets and the DNS of a Kubernetes cluster, for one namespace. It
 * runs the pods that the real controllers create, and reports their probes back. Each pod gets a new address.
 */
import { execFileSync } from 'node:child_process'
import type { Socket } from 'node:dgram'
import { existsSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { startNameServer } from '../support/name-server.ts'
import { NamespaceNetwork } from '../torture/network.ts'
import type { ControlPlane } from './control-plane.ts'
import { domainOf, EmulatedPod, type Pod, type Probe } from './emulated-pod.ts'

const SITES = Array.from({ length: 30 }, (_, i) => `pod${i}`)
/** The DNS names a new pod only after this time, and until then keeps the former address of its name. */
const DNS_LAG_MS = 2000

interface Service {
  readonly metadata: { readonly name: string }
  readonly spec: {
    readonly selector: Readonly<Record<string, string>>
    readonly publishNotReadyAddresses?: boolean
  }
}

export class EmulatedKubelet {
  /** Every pod that has ever run, the oldest first. */
  readonly pods: EmulatedPod[] = []
  /** The names of the pods whose container has ended by itself, or has failed its liveness probe. */
  readonly restarts: string[] = []
  readonly #plane: ControlPlane
  readonly #namespace: string
  readonly #folder: string
  readonly #network: NamespaceNetwork
  /** The pods that exist, by their uid. Each promise resolves when its pod is gone. */
  readonly #podRuns = new Map<string, Promise<void>>()
  readonly #deleted = new Set<string>()
  readonly #ready = new Set<EmulatedPod>()
  readonly #named = new Map<string, EmulatedPod>()
  #services: readonly Service[] = []
  #nameServer: Socket | null = null
  #isStopped = false
  #following: Promise<void> = Promise.resolve()

  private constructor(plane: ControlPlane, namespace: string, folder: string, network: NamespaceNetwork) {
    this.#plane = plane
    this.#namespace = namespace
    this.#folder = folder
    this.#network = network
  }

  static async start(plane: ControlPlane, { namespace, folder }: Record<'namespace' | 'folder', string>) {
    const network = await NamespaceNetwork.open(SITES)
    const kubelet = new EmulatedKubelet(plane, namespace, folder, network)
    kubelet.#nameServer = await startNameServer(network.site('clients').host, (name) =>
      kubelet.#resolve(name),
    )
    kubelet.#following = kubelet.#follow()
    return kubelet
  }

  /** Returns the newest pod of this name. `job/NAME` stands for the pods of a Job. */
  pod(name: string): EmulatedPod {
    const found = this.pods.findLast(
      ({ pod: { metadata } }) => metadata.name === name || `job/${metadata.labels?.['job-name']}` === name,
    )
    if (found === undefined) throw new Error(`there is no pod ${name}`)
    return found
  }

  isReady(pod: EmulatedPod): boolean {
    return this.#ready.has(pod)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#following.catch(() => {})
    for (const pod of this.pods) pod.signal('SIGKILL')
    await Promise.all(this.#podRuns.values())
    this.#nameServer?.close()
    this.#network.close()
  }

  #call<Result>(method: string, path: string, body?: object): Promise<Result> {
    return this.#plane.call(method, `namespaces/${this.#namespace}/${path}`, body)
  }

  async #follow(): Promise<void> {
    for (; !this.#isStopped; await sleep(500)) {
      this.#services = (await this.#call<{ items: Service[] }>('GET', 'services')).items
      for (const pod of (await this.#call<{ items: Pod[] }>('GET', 'pods')).items) {
        const { uid, deletionTimestamp } = pod.metadata
        if (deletionTimestamp !== undefined) this.#deleted.add(uid)
        const volumes = this.#podRuns.has(uid) ? null : await this.#mountVolumes(pod)
        if (volumes !== null) this.#podRuns.set(uid, this.#runPod(pod, volumes))
      }
    }
  }

  /** Returns the folder of each volume, or null while a claim is missing or being deleted. */
  async #mountVolumes({ spec }: Pod): Promise<Map<string, string> | null> {
    const folders = new Map<string, string>()
    for (const { name, persistentVolumeClaim, secret } of spec.volumes ?? []) {
      let folder = mkdtempSync(join(this.#folder, 'volume-'))
      if (persistentVolumeClaim !== undefined) {
        const path = `persistentvolumeclaims/${persistentVolumeClaim.claimName}`
        const claim = await this.#call<Pick<Pod, 'metadata'>>('GET', path).catch(() => null)
        if (claim === null || claim.metadata.deletionTimestamp !== undefined) return null
        folder = join(this.#folder, claim.metadata.uid)
        if (!existsSync(folder)) mkdirSync(join(folder, 'lost+found'), { recursive: true })
      } else if (secret !== undefined) {
        const { data } = await this.#call<{ data: Record<string, string> }>(
          'GET',
          `secrets/${secret.secretName}`,
        )
        for (const [file, text] of Object.entries(data))
          writeFileSync(join(folder, file), Buffer.from(text, 'base64'), { mode: secret.defaultMode })
      }
      // This is `fsGroup` at its worst, as with a driver that applies it at every mount.
      execFileSync('chgrp', ['-R', `${spec.securityContext.fsGroup}`, folder])
      execFileSync('chmod', ['-R', secret === undefined ? 'ug+rwX' : 'ug+rX', folder])
      folders.set(name, folder)
    }
    return folders
  }

  async #runPod(pod: Pod, volumes: ReadonlyMap<string, string>): Promise<void> {
    const { name, uid } = pod.metadata
    const emulated = new EmulatedPod(pod, {
      folder: mkdtempSync(join(this.#folder, 'pod-')),
      site: this.#network.site(SITES[this.pods.length] ?? ''),
      nameServer: this.#network.site('clients').host,
      volumes,
    })
    this.pods.push(emulated)
    const isWanted = () => !this.#isStopped && !this.#deleted.has(uid)
    await this.#call('POST', `pods/${name}/binding`, {
      metadata: { name },
      target: { name: `machine-${name}` },
    })
    setTimeout(() => this.#named.set(name, emulated), DNS_LAG_MS)
    while (isWanted()) {
      await this.#runContainer(emulated, isWanted)
      if (isWanted() && pod.spec.restartPolicy === 'Never') {
        const status = { phase: emulated.hasSucceeded ? 'Succeeded' : 'Failed' }
        return this.#call('PATCH', `pods/${name}/status`, { status })
      }
      if (isWanted()) this.restarts.push(name)
      await sleep(isWanted() ? 3000 : 0)
    }
    const options = { gracePeriodSeconds: 0, preconditions: { uid } }
    await this.#call('DELETE', `pods/${name}`, options).catch(() => {})
  }

  async #runContainer(emulated: EmulatedPod, isWanted: () => boolean): Promise<void> {
    const { terminationGracePeriodSeconds, containers } = emulated.pod.spec
    const ended = new AbortController()
    const pause = (seconds: number) =>
      sleep(seconds * 1000, true, { signal: ended.signal }).catch(() => false)
    const probe = async (rule: Probe | undefined, onResult: (isWell: boolean) => unknown) => {
      let failures = 0
      for (
        let wait = rule?.initialDelaySeconds ?? 0;
        rule && (await pause(wait));
        wait = rule.periodSeconds
      ) {
        failures = (await emulated.passes(rule)) ? 0 : failures + 1
        if (failures === 0 || failures >= rule.failureThreshold) await onResult(failures === 0)
      }
    }
    const terminate = async () => {
      while (isWanted()) if (!(await pause(0.1))) return
      emulated.signal('SIGTERM')
      if (await pause(terminationGracePeriodSeconds)) emulated.signal('SIGKILL')
    }
    await this.#report(emulated, containers[0].readinessProbe === undefined)
    await Promise.all([
      emulated.run().then(() => ended.abort()),
      probe(
        containers[0].readinessProbe,
        (is) => is === this.isReady(emulated) || this.#report(emulated, is),
      ),
      probe(containers[0].livenessProbe, (isWell) => isWell || emulated.signal('SIGKILL')),
      terminate(),
    ])
    await this.#report(emulated, false)
  }

  async #report(emulated: EmulatedPod, isReady: boolean): Promise<void> {
    if (isReady) this.#ready.add(emulated)
    else this.#ready.delete(emulated)
    const ready = { type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime: new Date() }
    const status = { phase: 'Running', conditions: [ready] }
    await this.#call('PATCH', `pods/${emulated.pod.metadata.name}/status`, { status }).catch(() => {})
  }

  /** A Service with an address of its own is emulated by the addresses of its ready pods. */
  #resolve(name: string): string[] {
    const domain = domainOf(this.#namespace)
    return this.#services.flatMap(({ metadata, spec }) =>
      [...this.#named.values()].flatMap((emulated) => {
        const { name: pod, labels = {} } = emulated.pod.metadata
        const isSelected = Object.entries(spec.selector).every(([key, value]) => labels[key] === value)
        const isListed = spec.publishNotReadyAddresses ? this.#exists(pod) : this.isReady(emulated)
        const names = [`${metadata.name}.${domain}`, `${pod}.${metadata.name}.${domain}`]
        return isSelected && isListed && names.includes(name) ? emulated.address : []
      }),
    )
  }

  #exists(name: string): boolean {
    return !this.#deleted.has(this.pod(name).pod.metadata.uid)
  }
}
