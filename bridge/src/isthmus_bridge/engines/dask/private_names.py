"""The private names of Dask that Isthmus uses. Any release may drop one of them."""

from typing import Final

from isthmus_bridge.base.adapters import Adapter

__all__ = ["DASK"]

DASK: Final = Adapter(
    task_spec="dask._task_spec",
    execute_subgraph="dask._task_spec:_execute_subgraph",
    HLGExprSequence="dask._expr:_HLGExprSequence",
    shuffle_group="dask.dataframe.dask_expr._shuffle:DiskShuffle._shuffle_group",
    store_chunk="dask.array.core:load_store_chunk",
    load_chunk="dask.array.core:load_chunk",
    write_hdf="dask.dataframe.io.hdf:_pd_to_hdf",
    read_hdf="dask.dataframe.io.hdf:_read_hdf",
    P2PBarrierTask="distributed.shuffle._core:P2PBarrierTask",
    shuffle_unpack="distributed.shuffle._shuffle:shuffle_unpack",
    rechunk_unpack="distributed.shuffle._rechunk:rechunk_unpack",
    merge_unpack="distributed.shuffle._merge:merge_unpack",
    split_axes="distributed.shuffle._rechunk:split_axes",
    clients="distributed.client:Client._instances",
    scatter="distributed.client:Client._scatter",
    cancel="distributed.client:Client._cancel",
    run="distributed.client:Client._run",
    is_producer="dask:._data_producer",
    scheduler_of="distributed:._scheduler_identity",
    state_of="distributed:._state",
    worker_variable_of="distributed:._worker_cvar",
)
