/**
 * Gives deploy/kubernetes to a real kube-apiserver and controller manager, runs their pods in an emulation,
 * and follows docs/operating/KUBERNETES.md. This needs root, and micromamba for the programs.
 */
import { execFile, spawnSync } from 'node:child_process'
import { chmodSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFailed, onTestFinished, test } from 'vitest'
import { ControlPlane } from './control-plane.ts'
import { EmulatedKubelet } from './emulated-kubelet.ts'

const ROOT = join(import.meta.dirname, '../..')
const POLL_OPTIONS = { timeout: 180_000, interval: 500 }
/** The tests run the commands of this page, which they find by the bold text above them. */
const PAGE = readFileSync(join(ROOT, 'docs/operating/KUBERNETES.md'), 'utf8')
/** The pods that the StatefulSet starts with. Each runs one node of Catenary. */
const FIRST_PODS = ['catenary-0', 'catenary-1', 'catenary-2']
const SERVER_HTTP_PORT = 8001
const COORDINATOR_HTTP_PORT = 9001
const BACKUP_FILE = /catenary-\w+\.backup/
const canRun = process.getuid?.() === 0 && spawnSync('micromamba', ['--version']).error === undefined

/** Returns the commands in the first shell block below a text of the page, without their comments. */
function commandsBelow(text: string): string[] {
  expect(PAGE).toContain(text)
  const block = /```sh\n(.*?)\n```/s.exec(PAGE.slice(PAGE.indexOf(text)))?.[1]
  if (block === undefined) throw new Error(`the page has no commands below ${text}`)
  return block
    .replaceAll('\\\n', '')
    .split('\n')
    .map((line) => line.replace(/ +#.*/, ''))
}

async function startKubernetes() {
  const folder = mkdtempSync(join(tmpdir(), 'catenary-kubernetes-'))
  chmodSync(folder, 0o755)
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const plane = await ControlPlane.start(folder, (created) => onTestFinished(() => created.stop()))
  const kubelet = await EmulatedKubelet.start(plane, { namespace: 'catenary', folder })
  onTestFinished(() => kubelet.stop())
  onTestFailed(() => {
    for (const { pod, output } of kubelet.pods)
      console.log(`--- ${pod.metadata.name}\n${output.slice(-3000)}`)
  })

  /** Runs a line in a shell. `kubectl exec` needs a real kubelet, so the emulation takes its place. */
  const attempt = async (line: string): Promise<{ status: unknown; output: string }> => {
    const [, pod, words] = /^kubectl exec (\S+) -- (.*)/.exec(line) ?? []
    // The pod of a job may not have started yet.
    if (pod?.startsWith('job/')) await expect.poll(() => kubelet.pod(pod).pid, POLL_OPTIONS).not.toBeNull()
    if (pod !== undefined) return kubelet.pod(pod).exec(['sh', '-c', words ?? ''])
    const script = `catenary() { node dist/cli/main.js "$@"; }; ${line}`
    return new Promise((resolve) =>
      execFile(
        'bash',
        ['-c', script],
        { cwd: ROOT, env: plane.env, timeout: 300_000 },
        (error, out, errors) =>
          resolve({ status: error === null ? 0 : (error.code ?? error.signal), output: out + errors }),
      ),
    )
  }
  /** Like `attempt`, but the line must succeed. Returns its output. */
  const run = async (line: string): Promise<string> => {
    const { status, output } = await attempt(line)
    expect(status, `${line}\n${output}`).toBe(0)
    expect(output).not.toContain('would violate PodSecurity')
    return output
  }
  return { plane, kubelet, attempt, run }
}

/** Starts Kubernetes, and returns the commands and checks that the steps of the test share. */
async function startDeployment() {
  const { plane, kubelet, attempt, run } = await startKubernetes()
  const runCommandsBelow = async (text: string) => {
    for (const line of commandsBelow(text)) await run(line)
  }
  const catenaryLine = (words: string, pod = 'catenary-0') => `kubectl exec ${pod} -- catenary ${words}`
  const nodes = async (): Promise<{ node: string; host: string; coordinator: string }[]> =>
    JSON.parse(await run(catenaryLine('node list --json')))
  const clusterId = async () =>
    JSON.parse(await run('kubectl exec catenary-0 -- cat /data/node.json')).clusterId
  const nodeIn = async (pod: string) => (await nodes()).find(({ host }) => host.startsWith(`${pod}.`))?.node
  const expectFoundingRefused = async (pod: string, why: RegExp) =>
    expect(await attempt(catenaryLine('node init', pod))).toEqual({
      status: 1,
      output: expect.stringMatching(why),
    })

  const applicationOutput = () => kubelet.pod('application').output
  const untilApplicationWrites = async () => {
    const { length } = applicationOutput()
    for (const text of ['native writes', 'redis writes'])
      await expect.poll(() => applicationOutput().slice(length), POLL_OPTIONS).toContain(text)
  }

  /**
   * Waits until these pods are ready, the cluster is healthy, and both clients of the application have
   * written again. `kubelet.pods` lists every pod ever started. If `since` is an earlier length of that
   * list, the pods must also have been replaced since then.
   */
  const untilRecovered = async (pods: readonly string[], { since = 0 } = {}) => {
    const isRecovered = (name: string) =>
      kubelet.pods.indexOf(kubelet.pod(name)) >= since && kubelet.isReady(kubelet.pod(name))
    await expect.poll(() => pods.filter(isRecovered), POLL_OPTIONS).toEqual(pods)
    await expect
      .poll(async () => (await attempt(catenaryLine('health'))).output, POLL_OPTIONS)
      .toContain('all is well')
    await untilApplicationWrites()
  }
  return {
    plane,
    kubelet,
    run,
    runCommandsBelow,
    nodes,
    nodeIn,
    clusterId,
    expectFoundingRefused,
    applicationOutput,
    untilApplicationWrites,
    untilRecovered,
  }
}

type Deployment = Awaited<ReturnType<typeof startDeployment>>

/** Starts the pods, checks that they wait for the operator, and then founds the cluster. */
async function foundCluster({ kubelet, run, runCommandsBelow, expectFoundingRefused }: Deployment) {
  await runCommandsBelow('**Start the pods.**')
  await expect.poll(() => kubelet.pods.length, POLL_OPTIONS).toBe(FIRST_PODS.length)
  for (const pod of FIRST_PODS)
    await expect.poll(() => kubelet.pod(pod).output, POLL_OPTIONS).toContain('all peers are empty')
  // The container's first process is an init process, and not Node.js.
  expect(await run('kubectl exec catenary-0 -- cat /proc/1/comm')).toBe('tini\n')
  // No cluster can be founded while a peer is down.
  kubelet.pod('catenary-2').signal('SIGKILL')
  await expectFoundingRefused('catenary-0', /not every peer has answered that it is empty\. catenary-2/)
  // The pod prints the message once more after its restart.
  await expect
    .poll(() => kubelet.pod('catenary-2').output.match(/all peers are empty/g), POLL_OPTIONS)
    .toHaveLength(2)
  // This also empties the list of restarts, which `growAndShrink` checks again.
  expect(kubelet.restarts.splice(0)).toEqual(['catenary-2'])
  await runCommandsBelow('**Found the cluster**')
}

/** Starts a pod that keeps writing with a native client and a Redis client. */
async function startApplication({ plane, kubelet, run, untilRecovered }: Deployment) {
  const [password, ca] = await Promise.all(commandsBelow('**Connect applications**').map(run))
  const { spec } = kubelet.pod('catenary-0').pod
  const servers = FIRST_PODS.map((pod) => `${pod}.catenary.catenary.svc.cluster.local`).join()
  const env = Object.entries({ PASSWORD: password?.trim(), CA: ca, SERVERS: servers })
  const container = {
    name: 'application',
    image: 'catenary',
    command: ['node'],
    args: ['test/deploy/pod-application.mjs'],
    env: env.map(([name, value]) => ({ name, value })),
    securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
  }
  await plane.call('POST', 'namespaces/catenary/pods', {
    metadata: { name: 'application' },
    spec: {
      securityContext: spec.securityContext,
      automountServiceAccountToken: false,
      containers: [container],
    },
  })
  await expect.poll(() => kubelet.pods.length, POLL_OPTIONS).toBe(FIRST_PODS.length + 1)
  await untilRecovered(FIRST_PODS)
}

/** A pod of the CronJob takes a backup, and another one restores a deleted key from it. */
async function backUpAndRestore({ kubelet, run, runCommandsBelow }: Deployment) {
  await run('kubectl exec catenary-0 -- catenary put shop:day monday')
  await runCommandsBelow('**Create the volume for backups,**')
  const [file = ''] = BACKUP_FILE.exec(kubelet.pod('job/first-backup').output) ?? []
  // With the label of the nodes, the backup's pod would count for the Services and the disruption budget.
  expect(await run('kubectl get pods -l app.kubernetes.io/name=catenary -o name')).not.toContain('backup')

  await run('kubectl exec catenary-0 -- catenary delete shop:day')
  await runCommandsBelow('**To reach the files,**')
  for (const line of commandsBelow('**Restore a file**')) await run(line.replace(BACKUP_FILE, file))
  expect(await run('kubectl exec catenary-0 -- catenary get shop:day')).toContain('monday')
}

/** All pods stop at once, and return at new addresses. Then everything is applied again. */
async function restartAllPods({ kubelet, run, expectFoundingRefused, untilRecovered }: Deployment) {
  const since = kubelet.pods.length
  await run(
    'kubectl scale statefulset catenary --replicas 0 && kubectl wait --for=delete pod -l app.kubernetes.io/name=catenary --timeout=2m',
  )
  await run('kubectl apply -k deploy/kubernetes')
  await untilRecovered(FIRST_PODS, { since })
  await expectFoundingRefused('catenary-1', /has a node already/)
}

/** The pod that has founded the cluster loses its volume, and joins the cluster again by itself. */
async function loseFoundersVolume({
  kubelet,
  runCommandsBelow,
  nodeIn,
  expectFoundingRefused,
  untilRecovered,
}: Deployment) {
  const since = kubelet.pods.length
  await runCommandsBelow('**A volume is lost.**')
  await expect.poll(() => kubelet.pods.length, POLL_OPTIONS).toBe(since + 1)
  await expect.poll(() => kubelet.pod('catenary-0').pid, POLL_OPTIONS).not.toBeNull()
  // The pod is just starting. The refusal says "no node waits" if its node has not yet written its secret.
  await expectFoundingRefused('catenary-0', /no cluster was founded|no node waits/)
  await untilRecovered(['catenary-0'], { since })
  // The pod has joined as a new node, after n1 to n3.
  expect(await nodeIn('catenary-0')).toBe('n4')
}

/** The cluster grows to five nodes, each with a voting coordinator, and shrinks to three again. */
async function growAndShrink({ kubelet, run, runCommandsBelow, nodes, nodeIn, untilRecovered }: Deployment) {
  await runCommandsBelow('**Grow.**')
  await untilRecovered(['catenary-3', 'catenary-4'])
  expect((await nodes()).filter(({ coordinator }) => /leader|follower/.test(coordinator))).toHaveLength(5)
  // The page calls the two new nodes n5 and n6, but they may have joined in either order.
  const realNames: Record<string, string | undefined> = {
    n6: await nodeIn('catenary-4'),
    n5: await nodeIn('catenary-3'),
  }
  for (const line of commandsBelow('**Shrink.**'))
    await run(line.replace(/\bn[56]\b/, (name) => realNames[name] ?? ''))
  await untilRecovered(FIRST_PODS)
  expect(await nodes()).toHaveLength(3)
  // Only the two pods that were removed may have restarted.
  expect(kubelet.restarts.filter((pod) => pod !== 'catenary-3' && pod !== 'catenary-4')).toEqual([])
}

/** In a rolling update, the server of a pod must not report that it is ready before its coordinator does. */
async function rollOutUpdate({ kubelet, runCommandsBelow, untilRecovered }: Deployment) {
  const since = kubelet.pods.length
  const { spec } = kubelet.pod('catenary-0').pod
  const readyTooEarly: string[] = []
  const watchProbes = async (pod: string) => {
    await expect
      .poll(() => kubelet.pods.indexOf(kubelet.pod(pod)), { ...POLL_OPTIONS, interval: 50 })
      .toBeGreaterThanOrEqual(since)
    const probe = (port: number) =>
      fetch(
        `http://${kubelet.pod(pod).address}:${port}${spec.containers[0].readinessProbe?.httpGet.path}`,
      ).then((response) => response.text(), String)
    await expect.poll(() => probe(SERVER_HTTP_PORT), { ...POLL_OPTIONS, interval: 50 }).toBe('ok\n')
    if ((await probe(COORDINATOR_HTTP_PORT)) !== 'ok\n') readyTooEarly.push(pod)
  }
  await Promise.all([runCommandsBelow('**Update.**'), ...FIRST_PODS.map(watchProbes)])
  await untilRecovered(FIRST_PODS, { since })
  expect(readyTooEarly).toEqual([])
}

/**
 * One coordinator hangs. Its pod is then not ready, which uses up the disruption budget. When a second one
 * hangs, the majority is lost. All pods still serve and must count as ready, so that the Service keeps them.
 */
async function hangCoordinators({ kubelet, run, untilApplicationWrites, untilRecovered }: Deployment) {
  const signalCoordinator = async (pod: string, signal: string) => {
    const { pid } = JSON.parse(await run(`kubectl exec ${pod} -- cat /data/coordinator/lock`))
    await run(`kubectl exec ${pod} -- kill -${signal} ${pid}`)
  }
  const disruptionsAllowed = () => run('kubectl get pdb catenary -o jsonpath={.status.disruptionsAllowed}')
  await expect.poll(disruptionsAllowed, POLL_OPTIONS).toBe('1')
  await signalCoordinator('catenary-1', 'STOP')
  await expect.poll(disruptionsAllowed, POLL_OPTIONS).toBe('0')
  await signalCoordinator('catenary-2', 'STOP')
  await expect
    .poll(() => FIRST_PODS.filter((pod) => kubelet.isReady(kubelet.pod(pod))), POLL_OPTIONS)
    .toEqual(FIRST_PODS)
  await untilApplicationWrites()
  for (const pod of ['catenary-1', 'catenary-2']) await signalCoordinator(pod, 'CONT')
  await untilRecovered(FIRST_PODS)
}

/** Two machines die with their volumes, so their nodes cannot leave the chain gracefully. */
async function loseTwoVolumes({ kubelet, run, runCommandsBelow, nodes, untilRecovered }: Deployment) {
  const since = kubelet.pods.length
  const lostPods = ['catenary-0', 'catenary-1']
  // Delete each node's identity first, so that a killed pod cannot restart as the same node.
  for (const pod of lostPods) await run(`kubectl exec ${pod} -- rm /data/node.json`)
  for (const pod of lostPods) kubelet.pod(pod).signal('SIGKILL')
  await runCommandsBelow('**Two volumes are lost.**')
  await untilRecovered(lostPods, { since })
  expect(await nodes()).toHaveLength(3)
}

/** When the application stops, it reads back each client's acknowledged writes: at least 100, none lost. */
async function stopApplicationAndCheckWrites({ run, applicationOutput }: Deployment) {
  await run('kubectl delete pod application')
  expect(
    applicationOutput()
      .match(/^\w+: \d+ acknowledged, .*/gm)
      ?.sort(),
  ).toEqual([
    expect.stringMatching(/^native: \d{3,} acknowledged, 0 lost$/),
    expect.stringMatching(/^redis: \d{3,} acknowledged, 0 lost$/),
  ])
  // No client has reported a TLS error.
  expect(applicationOutput()).not.toMatch(/certificate|altnames/)
}

test.runIf(canRun)(
  'a cluster of pods is founded once, and loses no acknowledged write in any of the runbooks',
  { timeout: 1_200_000 },
  async () => {
    const deployment = await startDeployment()
    await foundCluster(deployment)
    await startApplication(deployment)
    const firstClusterId = await deployment.clusterId()

    await backUpAndRestore(deployment)
    await restartAllPods(deployment)
    await loseFoundersVolume(deployment)
    expect(await deployment.clusterId()).toBe(firstClusterId)

    await growAndShrink(deployment)
    await rollOutUpdate(deployment)
    await hangCoordinators(deployment)
    await loseTwoVolumes(deployment)
    await stopApplicationAndCheckWrites(deployment)
    expect(await deployment.clusterId()).toBe(firstClusterId)
  },
)
