import { Component, type ComponentChild, type FunctionComponent } from 'preact'

/**
 * Redraws a component only if one of its props differs by `===`. This cheap test is enough, because the
 * page's data reuses the same object for each part that has not changed.
 */
export function memo<Props extends object>(Inner: FunctionComponent<Props>) {
  return class Memo extends Component<Props> {
    override shouldComponentUpdate(next: Readonly<Props>): boolean {
      const before = this.props as Readonly<Record<string, unknown>>
      const after = next as Readonly<Record<string, unknown>>
      const names = new Set([...Object.keys(before), ...Object.keys(after)])
      return [...names].some((name) => before[name] !== after[name])
    }

    override render(): ComponentChild {
      return <Inner {...(this.props as Props)} />
    }
  }
}
