/**
 * Checks the checker on histories with known verdicts that other people have recorded: Porcupine's test data.
 * They are not in the repository. `CATENARY_TEST_HISTORIES` names a folder that has them in `jepsen-etcd/`
 * and `kv/`. Without it, these tests are skipped.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { checkLinearizability } from '../../../../workbench/sim/checker/check.ts'
import { parseHistoryInAnyFormat } from '../../../../workbench/sim/checker/formats/parse-history.ts'

const FOLDER = process.env['CATENARY_TEST_HISTORIES'] ?? ''
/** The etcd histories up to 050 that Porcupine calls linearizable. The folder must have no later one. */
const LINEARIZABLE_ETCD = ['002', '005', '007', '018', '025', '031', '038', '045', '048', '049']

/** Lists a folder. Without the histories it returns one name, under which the skipped test is reported. */
const filesIn = (folder: string) =>
  FOLDER === '' ? ['CATENARY_TEST_HISTORIES is not set'] : readdirSync(join(FOLDER, folder))

function conclusionFor(path: string, options: { partition?: boolean } = {}) {
  const { operations, model, initial } = parseHistoryInAnyFormat(readFileSync(join(FOLDER, path), 'utf8'))
  return checkLinearizability(operations, { model, initial, ...options }).conclusion
}

describe.skipIf(FOLDER === '')('recorded by Jepsen: one register of etcd', () => {
  test.each(filesIn('jepsen-etcd'))('%s', (name) => {
    const isLinearizable = LINEARIZABLE_ETCD.some((number) => name === `etcd_${number}.log`)
    expect(conclusionFor(`jepsen-etcd/${name}`)).toBe(isLinearizable ? 'linearizable' : 'not-linearizable')
  })
})

describe.skipIf(FOLDER === '')('recorded from key-value stores', () => {
  const files = filesIn('kv')
  // The name of a file says whether its history is correct.
  const expected = (name: string) => (name.includes('-ok') ? 'linearizable' : 'not-linearizable')
  test.each(files)('%s, key by key', (name) => expect(conclusionFor(`kv/${name}`)).toBe(expected(name)))
  test.each(files)('%s, all keys together', (name) =>
    expect(conclusionFor(`kv/${name}`, { partition: false })).toBe(expected(name)),
  )
})
