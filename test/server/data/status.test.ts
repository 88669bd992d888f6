/** Checks that the status that real servers send matches its schema. */
import { expect, onTestFinished, test } from 'vitest'
import { parseJsonWithSchema } from '../../../protocol/json.ts'
import { dataServerStatusSchema } from '../../../protocol/status.ts'
import { protocolOf } from '../../support/protocols.ts'
import { startSoloServer } from '../../support/solo-server.ts'

test.each(['craq', 'primary-backup', 'raft'] as const)(
  '%s: the schema keeps every field of the status, and drops a field that it does not know',
  async (name) => {
    const solo = await startSoloServer({ protocol: protocolOf(name) })
    onTestFinished(() => solo.close())
    const status = solo.server.status()
    expect(status.replicas).not.toEqual([])
    const fromNewerServer = JSON.stringify({ addedLater: 1, ...status })
    expect(parseJsonWithSchema(dataServerStatusSchema, fromNewerServer)).toEqual(status)
  },
)
