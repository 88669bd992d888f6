/** Replaces two voters of an ensemble of coordinator-1 to coordinator-3, while a client keeps writing. */
import { expect, test } from 'vitest'
import type { CoordinatorClient } from '../../../client/coordinator/client.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { catenary } from '../../cli/run-catenary.ts'
import { STORY_TIMEOUT_MS } from '../../support/cluster.ts'
import { type Coordinators, withCoordinators } from '../../support/coordinators.ts'

/** Retries `work` for as long as it fails with a connection error. */
async function retryOnConnectionLoss(work: () => Promise<unknown>): Promise<void> {
  for (;;) {
    try {
      await work()
      return
    } catch (error) {
      if (!isCoordinatorError(error, 'CONNECTION_LOSS')) throw error
      await new Promise((resolve) => setTimeout(resolve, 5))
    }
  }
}

/** Sends writes one after another, and records the longest time that one took, including retries. */
class Writer {
  longestMs = 0
  count = 0
  #isStopped = false
  readonly #done: Promise<void>

  constructor(client: CoordinatorClient) {
    this.#done = this.#run(client)
  }

  async #run(client: CoordinatorClient): Promise<void> {
    await retryOnConnectionLoss(() => client.ensurePath('/written'))
    while (!this.#isStopped) {
      const beganMs = performance.now()
      await retryOnConnectionLoss(() => client.setData('/written', String(this.count)))
      this.longestMs = Math.max(this.longestMs, performance.now() - beganMs)
      this.count += 1
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#done
  }
}

async function replaceVoters(coordinators: Coordinators): Promise<void> {
  const { cluster } = coordinators
  const { client } = coordinators.client({ sessionTimeoutMs: 6000 })
  // coordinator-3 is replaced first, so the commands do not use its address.
  const names = [1, 2, 4, 5].map((number) => `coordinator-${number}`)
  const addressFlags = ['--coordinator', names.map((name) => cluster.address(name)).join(',')]
  const command = async (...words: string[]) => {
    const { status, stdout, stderr } = await catenary(['coordinator', ...words, ...addressFlags])
    expect(status, stderr).toBe(0)
    return stdout
  }
  /** Describes a member as the commands expect it: `NAME=HOST:PEER_PORT:CLIENT_PORT`. */
  const memberSpec = (name: string) =>
    `${name}=${cluster.process(name).addressOf('peer-port')}:${cluster.port(name)}`

  const writer = new Writer(client)
  await expect.poll(() => writer.count).toBeGreaterThan(20)
  writer.longestMs = 0 // ignore the wait while the ensemble started

  // Replace one voter with a single command.
  cluster.process('coordinator-4').start()
  const memberTable = await command('replace', 'coordinator-3', memberSpec('coordinator-4'))
  expect(memberTable, 'coordinator-4 votes').toMatch(/4 +│ votes/)
  await cluster.process('coordinator-3').kill()

  // Replace the leader in two steps.
  cluster.process('coordinator-5').start()
  await command('add', memberSpec('coordinator-5'))
  const leader = await coordinators.leader()
  await command('remove', leader)
  await cluster.process(leader).kill()

  // Writes go on in the new ensemble, which has three voters again.
  const before = writer.count
  await expect.poll(() => writer.count).toBeGreaterThan(before + 50)
  await writer.stop()

  const { members } = JSON.parse(await command('list', '--json')) as {
    members: { number: number; role: string }[]
  }
  const stayed = names.filter((name) => name !== leader)
  expect(members.map(({ number }) => `coordinator-${number}`)).toEqual(stayed)
  // `participant` is ZooKeeper's name for a voter.
  expect(members.map(({ role }) => role)).toEqual(['participant', 'participant', 'participant'])

  // Kill an original voter. The majority that is left needs a new voter, and must have the last write.
  const [originalVoter = ''] = stayed
  await cluster.process(originalVoter).kill()
  let data = ''
  await retryOnConnectionLoss(async () => {
    await client.sync('/written')
    data = new TextDecoder().decode((await client.getData('/written')).data)
  })
  expect(data).toBe(String(writer.count - 1))
  await retryOnConnectionLoss(() => client.setData('/written', 'end'))

  console.log(`longest wait of ${writer.count} writes: ${writer.longestMs.toFixed(0)} ms`)
  // On an idle machine the longest wait is far below 5 s, because a leaving coordinator closes its clients'
  // connections.
  expect(writer.longestMs).toBeLessThan(5000)
}

test(
  'no write waits 5 s or more while two voters are replaced, one of them the leader',
  { timeout: STORY_TIMEOUT_MS },
  () => withCoordinators(replaceVoters, { joining: ['coordinator-4', 'coordinator-5'] }),
)
