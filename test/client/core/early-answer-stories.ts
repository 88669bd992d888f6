/**
 * Short runs of a client that listens for early answers. stories.test.ts runs them, and the mutants of
 * workbench/sim/broken/early-answer-rules.ts must fail them.
 */
import assert from 'node:assert/strict'
import type { ClusterMap } from '../../../protocol/cluster.ts'
import type { WriteResult } from '../../../protocol/commands.ts'
import { asSeq, asSessionRequestNumber } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver, identityOf, type Sent } from './driver.ts'

/** Returns the map of one chain whose members answer early. */
export const mapWithEarlyAnswers = (servers = ['n1', 'n2', 'n3'], epoch = 1): ClusterMap => ({
  ...fakeMap([fakeChain({ chain: 'c0', servers, epoch })]),
  answersEarly: true,
})

const WRITE_SEQ = asSeq(200)
export const WRITTEN: WriteResult = { type: 'written', version: WRITE_SEQ, number: null }

/** Lets the member that got `listen` answer a write. */
export function answerEarly(driver: Driver, listen: Sent, write: Sent, result = WRITTEN): void {
  const [, number] = identityOf(write) ?? assert.fail('the write has no session')
  const requestNumber = asSessionRequestNumber(number)
  const { call } = listen.message
  driver.reply(listen.to, { type: 'early-answer', call, requestNumber, at: WRITE_SEQ, result })
}

/** Returns a client that listens at the tail, with its first write in flight. */
export function listeningClient(options: Parameters<typeof Driver.knowing>[1] = {}) {
  const driver = Driver.knowing(mapWithEarlyAnswers(), { listens: 'always', ...options })
  const id = driver.put()
  driver.written(100) // the session opens
  const [write, listen] = driver.take() as [Sent, Sent]
  return { driver, id, write, listen }
}

export const EARLY_ANSWER_STORIES = {
  async 'a late early answer does not end a later write'() {
    const { driver, write, listen } = listeningClient({ limits: { sessionWindowMax: 1 } })
    driver.reply('n1', { type: 'write-reply', call: write.message.call, result: WRITTEN })
    const later = driver.put()
    answerEarly(driver, listen, write)
    assert.equal(driver.ending(later), 'open')
  },

  async 'a weak read after an early answer asks for at least the seq of that write'() {
    const { driver, id, write, listen } = listeningClient()
    answerEarly(driver, listen, write, { type: 'unmatched', current: null })
    assert.equal(driver.ending(id), 'unmatched')
    driver.get({ consistency: { type: 'bounded-versions', maxVersions: 0 } })
    const { message } = driver.takeOne()
    assert.equal(message.type === 'read' && message.options.atLeast, WRITE_SEQ)
  },
}
