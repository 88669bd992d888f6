import { afterEach, expect, test, vi } from 'vitest'
import { defineCommand } from '../../cli/command.ts'
import { runCommandLine } from '../../cli/command-line.ts'
import { numberOptionWithDefault, stringOption } from '../../cli/options/option-kinds.ts'

afterEach(() => vi.restoreAllMocks())

const failing = defineCommand({
  command: 'get',
  describe: 'Always fails',
  options: { timeout: stringOption('How long to wait'), by: numberOptionWithDefault(1, 'A number') },
  handler: () => Promise.reject(new Error('no reply')),
})

test.each([
  { line: 'get --timeout', status: 2, message: 'Not enough arguments following: timeout' },
  { line: 'get --by', status: 2, message: 'Not enough arguments following: by' },
  { line: 'get --by -5', status: 1, message: 'no reply' },
  { line: 'get --timeout 1s', status: 1, message: 'no reply' },
])('`$line` ends with status $status, and says why', async ({ line, status, message }) => {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  vi.spyOn(process, 'umask').mockReturnValue(0) // keeps the command from changing the test's umask
  vi.spyOn(process, 'exit').mockImplementation((code) => {
    throw new Error(`exit ${code}`)
  })
  await expect(runCommandLine(line.split(' '), [failing])).rejects.toThrow(`exit ${status}`)
  expect(write.mock.lastCall?.[0]).toContain(message)
})
