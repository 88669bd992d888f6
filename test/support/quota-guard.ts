import { expect } from 'vitest'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'

const QUOTA = '/zookeeper/quota/catenary'

const codeOf = (work: Promise<unknown>) =>
  work.then(
    () => 'done',
    (error: unknown) => (isCoordinatorError(error) ? error.code : String(error)),
  )

/**
 * Checks that the manager has protected its tree: an unauthenticated client tries every way to put a quota on
 * it.
 */
export async function expectGuarded(
  unauthenticated: CoordinatorClient,
  operator: CoordinatorClient,
): Promise<void> {
  const children = await operator.getChildren(QUOTA)
  for (const name of [...children, 'zookeeper_limits'])
    expect(await codeOf(unauthenticated.delete(`${QUOTA}/${name}`)), name).toBe('NO_AUTH')
  expect(await codeOf(unauthenticated.delete(QUOTA))).toBe('NOT_EMPTY')
  const steps = [...children.map((name) => `${QUOTA}/${name}`), QUOTA]
  const together = unauthenticated.multi(steps.map((path) => ({ type: 'delete', path })))
  expect(await codeOf(together), 'all at once').toBe('NO_AUTH')
  expect(await codeOf(unauthenticated.setAcl(QUOTA, []))).not.toBe('done')
  expect(await codeOf(unauthenticated.create(`${QUOTA}/zookeeper_limits`, 'count=1,bytes=1'))).toBe('NO_AUTH')
  expect(await codeOf(operator.create('/catenary/something', 'of the cluster'))).toBe('done')
  await operator.delete('/catenary/something')
}
