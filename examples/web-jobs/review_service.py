"""A web service that hands its slow work to a cluster. It keeps no state, so any number of them can run."""

from __future__ import annotations

import math
import os
from collections.abc import AsyncIterator
from concurrent.futures import CancelledError
from contextlib import asynccontextmanager
from datetime import timedelta
from pathlib import Path
from typing import Annotated, Any

import reviews
from fastapi import Depends, FastAPI, HTTPException, Query, Request
from fastapi import Path as InPath
from fastapi.responses import JSONResponse

import isthmus

FOLDER = Path(os.environ["REVIEWS_FOLDER"]).resolve()
NIGHTLY = float(os.environ.get("REVIEWS_REPORT_SECONDS", "0")) or "0 3 * * *"
IMPORTS = isthmus.Rate("imports", 20, per=timedelta(seconds=1))


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[dict[str, object]]:
    """One client serves all requests. The model and the schedule have names, so all processes share them."""
    async with isthmus.Client(os.environ["REVIEWS_CLUSTER"], reconnect_timeout=None) as client:
        model = await client.actor_async(
            reviews.Sentiment, name="sentiment", get_if_exists=True, detached=True, restarts=math.inf,
            repeat_calls=True,
        )  # fmt: skip
        await client.schedule_async("report", NIGHTLY, reviews.write_report, FOLDER, overlap="skip")
        yield {"client": client, "model": model}


app = FastAPI(lifespan=lifespan)


async def job_of(request: Request, job_id: Annotated[str, InPath(max_length=32)]) -> isthmus.Job[Any]:
    """The job that the path names."""
    client: isthmus.Client = request.state.client
    return client.job(job_id)


NamedJob = Annotated[isthmus.Job[Any], Depends(job_of)]


@app.exception_handler(isthmus.UnknownJob)
async def unknown_job(_: Request, error: isthmus.UnknownJob) -> JSONResponse:
    """The id is wrong, or the job has expired."""
    return JSONResponse({"detail": str(error)}, 404)


@app.post("/products/{product}/reviews", status_code=202)
async def start_import(
    request: Request, product: int, texts: list[str], delay: Annotated[float, Query(ge=0, le=86_400)] = 0
) -> dict[str, object]:
    """Start an import, unless one of this product is unfinished."""
    job = await request.state.client.enqueue_async(
        reviews.import_reviews, FOLDER, product, texts,
        delay=delay, key=f"import-{product}", rate=IMPORTS, retries=3,
    )  # fmt: skip
    return {"id": job.id, "is_new": job.is_new}


@app.get("/jobs/{job_id}")
async def status(job: NamedJob) -> isthmus.JobStatus:
    """Its state and progress."""
    return await job.status_async()


@app.get("/jobs/{job_id}/result")
async def result(job: NamedJob) -> Any:
    """Wait a while for its value. A reader that hangs up does not stop the job."""
    try:
        return await job.result_async(timeout=30)
    except TimeoutError as error:
        raise HTTPException(504, str(error)) from None
    except CancelledError as error:
        raise HTTPException(410, str(error)) from None


@app.delete("/jobs/{job_id}")
async def cancel(job: NamedJob) -> dict[str, bool]:
    """Stop it."""
    return {"cancelled": await job.cancel_async()}


@app.get("/sentiment")
async def sentiment(request: Request, text: str) -> dict[str, int]:
    """Ask the model."""
    return {"score": await request.state.model.score(text)}
